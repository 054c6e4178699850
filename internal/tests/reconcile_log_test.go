package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/base/ratelog"
)

// Transports turn the call's error into an ordinary response, so only the operation's log can show
// it for all of them.
func TestFailingReconcilerIsLoggedAtALimitedRate(t *testing.T) {
	t.Parallel()
	for cause, reconcile := range map[string]idem.ReconcileFunc{
		"401 from the lookup": func(context.Context, string) (idem.Outcome, error) {
			return idem.Outcome{}, errors.New("401 from the lookup")
		},
		"a value of type int":  func(context.Context, string) (idem.Outcome, error) { return idem.Succeeded(7), nil },
		"the outcome is empty": func(context.Context, string) (idem.Outcome, error) { return idem.Outcome{}, nil },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				op := memoryOperation(t, idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(reconcile), idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
				for range 1 + ratelog.Lines + 5 {
					_, _ = timeOutWithStepKey(t.Context(), op, "k")
				}
				_, _ = timeOutWithStepKey(t.Context(), op, "later")
				synctest.Wait()
				time.Sleep(ratelog.Period)
				synctest.Wait()

				for text, want := range map[string]int{
					`msg="idem: reconciler failed" operation=payments key=k fence=`: ratelog.Lines,
					cause:       ratelog.Lines,
					"fence=0":   0,
					"omitted=5": 1,
					`msg="idem: outcome unknown" operation=payments key=later`: 1,
				} {
					if got := strings.Count(log.String(), text); got != want {
						t.Errorf("got %q %d times in the log, want %d", text, got, want)
					}
				}
			})
		})
	}
}
