package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// idem recognizes a first-format record by its lack of an owner, which is where a claim stores its window.
func TestRecordOfTheFirstFormatIsStillFoundAfterARetryWithinItsWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newWindowedCharge(t, false, idem.WithFirstFormat(true))
		_ = idem.Do(t.Context(), "order-7", func(context.Context) error { return context.DeadlineExceeded }, idem.On(c.op), withoutOwner)
		c.store.Set(&c.store.ReleaseHook, spy.Fails)
		c.want(t, context.DeadlineExceeded, 1)
		time.Sleep(3 * day)
		c.want(t, idem.ErrOutcomeUnknown, 1)
	})
}
