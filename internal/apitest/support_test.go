// Package apitest_test tests package idem through its API. `make cover` measures how much of that package the tests reach.
package apitest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

var errDeclined = errors.New("declined")

// newOperation returns an operation with its own memory store.
func newOperation(tb testing.TB, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return operationOn(tb, stores.Memory(tb), g, opts...)
}

func operationOn(tb testing.TB, d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return stores.Operation(tb, "payments", d, g, opts...)
}

// lenientOperation is like newOperation, for tests of the defaults of [idem.NewOperation].
func lenientOperation(tb testing.TB, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return lenientOperationOn(tb, stores.Memory(tb), g, opts...)
}

func lenientOperationOn(tb testing.TB, d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return stores.LenientOperation(tb, "payments", d, g, opts...)
}

// reconcileAtOnce lets a reconciler run without a delay, which [idem.New] requires to be a decision.
var reconcileAtOnce = idem.WithReconcileAfter(0)

type receipt struct {
	Amount int
	ID     string
}

// charge is a function that counts its runs.
type charge struct {
	runs atomic.Int64
	err  error
}

func (c *charge) run(context.Context) (receipt, error) {
	n := c.runs.Add(1)
	return receipt{Amount: int(n), ID: "ch"}, c.err
}

// wantError fails the test unless err is an *idem.Error with the given reason.
func wantError(tb testing.TB, err, reason error) {
	tb.Helper()
	_ = idemError(tb, err, reason)
}

// idemError is like wantError, and returns the error.
func idemError(tb testing.TB, err, reason error) *idem.Error {
	tb.Helper()
	var e *idem.Error
	if !errors.As(err, &e) || !errors.Is(err, reason) {
		tb.Fatalf("got the error %v, want %v", err, reason)
	}
	return e
}

// busy simulates another process: it starts a call with the key pay-42 through a second operation
// on the same store. The function of that call returns err after the given time.
func busy(t *testing.T, d driver.Driver, g idem.Guarantee, after time.Duration, err error) {
	t.Helper()
	other := operationOn(t, d, g)
	entered, over := make(chan struct{}), make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); <-over })
	go func() {
		defer close(over)
		_, _ = idem.Execute(ctx, "pay-42", func(ctx context.Context) (receipt, error) {
			close(entered)
			select {
			case <-ctx.Done():
			case <-time.After(after):
			}
			return receipt{Amount: 7}, err
		}, idem.On(other))
	}()
	<-entered
}
