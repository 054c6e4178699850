package engine_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// Forget deletes the steps too, so resuming the call would repeat them.
func TestKeyThatIsForgottenAfterResumeFoundItDoesNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce)
		var card charge
		checkout, err := idem.Wrap(op, "checkout", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) (receipt, error) {
			testenv.Must(t, testenv.ErrorOf(idem.Step(ctx, "charge", card.run)))
			return receipt{}, context.DeadlineExceeded
		}, idem.Resumable())
		testenv.Must(t, err)
		_, _ = checkout(t.Context(), "cart-7")
		time.Sleep(time.Hour)

		forgotten := false
		store.ClaimHooks = []spy.Hook{func(_ context.Context, claim func() error) error {
			forgotten = op.Forget(t.Context(), "cart-7", idem.WithScope("checkout")) == nil
			return claim()
		}}
		_ = op.ResumeOnce(t.Context()) // it may report the missing record

		if charges := card.runs.Load(); !forgotten || charges != 1 {
			t.Errorf("got %d charges (forgotten before the claim: %t), want 1", charges, forgotten)
		}
	})
}
