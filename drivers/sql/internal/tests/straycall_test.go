package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// A function can return while a call that it made still runs, for example if it starts several
// goroutines and returns as soon as one fails.
func TestCallThatOutlivesItsTransactionIsRolledBack(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		op := exactlyOnceOn(t, b)
		left := make(chan error)
		err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			running := make(chan struct{})
			go func() {
				left <- idem.Do(ctx, "pay-42", func(ctx context.Context) error {
					close(running)
					<-ctx.Done() // the order's function has returned
					time.Sleep(20 * time.Millisecond)
					return ctx.Err()
				}, idem.On(op))
			}()
			<-running
			return nil
		}, idem.On(op))
		if err, left := err, <-left; err != nil || left == nil {
			t.Errorf("the order returned %v, and the payment %v; want an error only for the payment", err, left)
		}
		pay, _ := pays("paid")
		if v, err := idem.Execute(t.Context(), "pay-42", pay, idem.On(op)); v != "paid" || err != nil {
			t.Errorf("the next payment returned %q, %v", v, err)
		}
	})
}
