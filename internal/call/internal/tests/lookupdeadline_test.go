package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestSearchLagIsNamedOnlyIfItCutsARequestOff(t *testing.T) {
	t.Parallel()
	hang := func(ctx context.Context, _ string) (bool, error) {
		<-ctx.Done()
		return false, ctx.Err()
	}
	for name, row := range map[string]struct {
		ownTimeout time.Duration
		send       func(context.Context, string) (bool, error)
		wantLines  int
	}{
		"the step's deadline":    {ownTimeout: time.Hour, send: hang, wantLines: 1},
		"the function's timeout": {ownTimeout: time.Second, send: hang},
		"the client's timeout":   {ownTimeout: time.Hour, send: failingWith(context.DeadlineExceeded)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onMemory(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				var log testenv.Log
				s := deploy(t, store, func(ctx context.Context) error {
					ctx, cancel := context.WithTimeout(ctx, row.ownTimeout)
					defer cancel()
					return newBank(healthy).sending("payout", row.send)(ctx)
				}, idem.WithLogger(log.Logger()))

				for _, order := range []string{"order-7", "order-8"} {
					testenv.WantMessage(t, testenv.ErrorOf(s.call(t.Context(), order)), "deadline exceeded")
				}
				log.WantLines(t, row.wantLines, "payout", "raise SearchLag")
			})
		})
	}
}
