package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The servers read a window's hours from the owner, so that they needn't send the records that are within it.
func TestOutcomeIsListedAsUnknownOnceItsWindowEndsWhateverItsOwner(t *testing.T) {
	t.Parallel()
	windows := []time.Duration{30 * time.Minute, time.Hour + 30*time.Minute, 23 * time.Hour, 100 * time.Hour}
	owners := []string{"web-1", "999host", "\\ü (idem.RerunWindow 999h0m0s)", "99999999999999999999999h"}

	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		op, began := stores.Operation(t, "payments", store, idem.AtLeastOnce), time.Now()
		for _, window := range windows {
			for _, owner := range owners {
				windowed := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithRerunWindow(window),
					idem.WithRetention(idem.RetainForever), idem.WithOwner(func(context.Context) string { return owner }))
				_ = idem.Do(t.Context(), window.String()+owner, func(ctx context.Context) error {
					run, _ := idem.FromContext(ctx)
					_ = run.StepKey("provider")
					return context.DeadlineExceeded
				}, idem.On(windowed))
			}
		}

		for ended, window := range windows {
			for extra, margin := range []time.Duration{-10 * time.Minute, 10 * time.Minute} {
				time.Sleep(time.Until(began.Add(window + margin)))
				listed := 0
				for _, err := range op.Unknown(t.Context()) {
					testenv.Must(t, err)
					listed++
				}
				if want := (ended + extra) * len(owners); listed != want {
					t.Errorf("after %v, got %d unknown outcomes, want %d", window+margin, listed, want)
				}
			}
		}
	})
}
