package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// The step's ID contains the call's key, which may be personal data.
func TestCrashedStepOfAForgottenKeyExpiresWithinDays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.ReleaseHook = spy.Fails
		op := windowedOperation(t, store)
		_ = idem.Do(t.Context(), "ann@example.com", func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Step(ctx, "charge", func(context.Context) (int, error) { return 0, context.DeadlineExceeded }))
		}, idem.On(op))
		time.Sleep(time.Hour)
		testenv.Must(t, op.Forget(t.Context(), "ann@example.com"))

		time.Sleep(3 * day)
		testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 10})))
		if page, err := store.List(t.Context(), driver.ListParams{Limit: 10}); err != nil || len(page.Records) != 0 {
			t.Errorf("got %+v and %v, want no records", page.Records, err)
		}
	})
}
