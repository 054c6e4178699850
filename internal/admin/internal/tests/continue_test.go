package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestCallContinuesOnlyIfItStoppedAtAStepThatIsNowRecorded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		finished, interrupted, recorded bool
		wait                            time.Duration
		want                            error
	}{
		"no steps":                     {want: admin.ErrUnsettled},
		"interrupted first step":       {interrupted: true, want: admin.ErrUnsettled},
		"interrupted later step":       {finished: true, interrupted: true, want: admin.ErrUnsettled},
		"interrupted step has expired": {finished: true, interrupted: true, wait: 72 * time.Hour, want: admin.ErrUnsettled},
		"failure outside the steps":    {finished: true, want: admin.ErrUnsettled},
		"recorded step":                {interrupted: true, recorded: true},
		"step recorded days ago":       {finished: true, interrupted: true, recorded: true, wait: 72 * time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, s := memory(t)
			_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
				if c.finished {
					_, _ = idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })
					time.Sleep(time.Second)
				}
				if c.interrupted {
					_, _ = idem.Step(ctx, "pay", func(context.Context) (bool, error) { return false, context.DeadlineExceeded })
				}
				return context.DeadlineExceeded
			}, idem.On(stores.Operation(t, "payments", d, idem.AtMostOnce)))
			if c.recorded {
				testenv.Must(t, s.ResolveStep(t.Context(), show(t, s, "k"), foundStep(t, "pay", "true"), why))
			}
			time.Sleep(c.wait)

			r := show(t, s, "k")
			if _, err := s.Review(t.Context(), &r, admin.FoundSettled(), admin.Unattended); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
			testenv.Must(t, testenv.ErrorOf(s.Review(t.Context(), &r, admin.FoundNotRun(), admin.Unattended)))
		})
	}
}
