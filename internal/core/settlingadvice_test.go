package core_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestResolveIsRecommendedOnlyIfTheDriverCanSettleKeys(t *testing.T) {
	t.Parallel()
	type fiveMethods struct{ driver.Driver }
	for canSettle, store := range map[bool]driver.Driver{true: stores.Memory(t), false: fiveMethods{stores.Memory(t)}} {
		var log testenv.Log
		op := stores.Operation(t, "payments", store, idem.AtMostOnce, idem.WithLogger(log.Logger()), idem.WithMaxResultSize(64))
		var unknown, lostStep error
		for range 2 {
			unknown = idem.Do(t.Context(), "timeout", func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
		}

		sagas := stores.Operation(t, "sagas", store, idem.AtLeastOnce, idem.WithMaxResultSize(64))
		for range 2 {
			lostStep = idem.Do(t.Context(), "large step", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "pay", func(context.Context) (string, error) { return strings.Repeat("x", 100), nil })
				return errors.Join(err, context.DeadlineExceeded)
			}, idem.On(sagas))
		}

		for _, text := range []string{unknown.Error(), lostStep.Error(), strings.Join(log.Lines("outcome unknown"), "\n")} {
			if strings.Contains(text, "Resolve") != canSettle || !canSettle && !strings.Contains(text, "manually") {
				t.Errorf("with a driver that can settle keys (%v), got %q", canSettle, text)
			}
		}
	}
}
