package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// recycledContext stands for gin's own context, which must not be read after its request ends.
type recycledContext struct {
	context.Context

	t        *testing.T
	recycled atomic.Bool
}

func (c *recycledContext) Done() <-chan struct{} {
	time.Sleep(time.Millisecond) // lets every other goroutine go first
	if c.recycled.Load() {
		c.t.Error("the context was read after the call returned")
	}
	return nil
}

func TestFinishedTransactionNoLongerReadsItsCallersContext(t *testing.T) {
	t.Parallel()
	for range 20 { // the scheduler decides whether the caller or the transaction's goroutine finishes first
		synctest.Test(t, func(t *testing.T) {
			ctx := &recycledContext{Context: t.Context(), t: t}
			testenv.Must(t, call(ctx, operationOn(t, newDatabase(t), idem.ExactlyOnce), succeed))
			ctx.recycled.Store(true)
			time.Sleep(time.Minute)
		})
	}
}
