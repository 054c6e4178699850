package call_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// failEveryHour retries one call for the given time. Its function calls nested and then times out.
func failEveryHour(t *testing.T, period time.Duration, nested func(context.Context) error) {
	t.Helper()
	orders := memoryOperation(t, idem.AtLeastOnce)
	for range period / time.Hour {
		_ = idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			testenv.Must(t, nested(ctx))
			return context.DeadlineExceeded
		}, idem.On(orders))
		time.Sleep(time.Hour + time.Second)
	}
}

func TestNestedOutcomeLastsWhileItsEnclosingCallKeepsFailing(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		opts   []idem.OperationOption
		retain time.Duration
		runs   int
	}{
		"default retention": {runs: 1},
		"WithRetention":     {opts: []idem.OperationOption{idem.WithRetention(24 * time.Hour)}, runs: 3},
		"Attempt.Retain":    {retain: 12 * time.Hour, runs: 6},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				payments, runs := memoryOperation(t, idem.AtLeastOnce, row.opts...), 0
				charge := func(ctx context.Context) error {
					return idem.Do(ctx, "charge", func(ctx context.Context) error {
						runs++
						if row.retain == 0 {
							return nil
						}
						attempt, _ := idem.FromContext(ctx)
						return attempt.Retain(row.retain)
					}, idem.On(payments))
				}
				failEveryHour(t, 72*time.Hour, charge)
				if runs != row.runs {
					t.Errorf("the nested function ran %d times in three days, want %d", runs, row.runs)
				}

				time.Sleep(24 * time.Hour)
				testenv.Must(t, charge(t.Context()))
				if runs != row.runs+1 {
					t.Error("the outcome was still stored a day after the last retry")
				}
			})
		})
	}
}

func TestJobIsNotRepeatedWhileItsEnclosingCallKeepsFailing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events, runs := memoryOperation(t, idem.AtLeastOnce), 0
		publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error { runs++; return nil })
		testenv.Must(t, err)
		failEveryHour(t, 72*time.Hour, func(ctx context.Context) error { return publish(ctx, "order-7") })
		testenv.Must(t, events.Drain(t.Context()))
		if runs != 1 {
			t.Errorf("the job ran %d times in three days, want 1", runs)
		}
	})
}

func TestRetryDoesNotExtendAnOutcomeThatIsOlderThanItsOwnKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		emails, sent := memoryOperation(t, idem.AtLeastOnce), 0
		remind := func(ctx context.Context) error {
			return idem.Do(ctx, "daily reminder", func(context.Context) error { sent++; return nil }, idem.On(emails))
		}
		testenv.Must(t, remind(t.Context()))
		time.Sleep(20 * time.Hour)
		failEveryHour(t, 3*time.Hour, remind)

		time.Sleep(time.Hour)
		testenv.Must(t, remind(t.Context()))
		if sent != 2 {
			t.Errorf("got %d reminders on two days, want 2", sent)
		}
	})
}
