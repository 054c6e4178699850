package call_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var registersDecline = idem.ReplayableSentinel("declined", errDeclined)

// payWhileCanceled is a payment whose reply is cut off by cancel. Like net/http, its client returns
// the cause of the cancellation, which the function then translates if it looks like a decline.
func payWhileCanceled(cancel context.CancelCauseFunc, cause error) func(context.Context) error {
	return func(ctx context.Context) error {
		request, stop := context.WithTimeout(ctx, time.Hour)
		defer stop()
		cancel(cause)
		<-request.Done()

		err := fmt.Errorf("post: %w", context.Cause(request))
		if errors.Is(err, errDeclined) {
			return idem.Permanent(errors.New("your card was declined"))
		}
		return err
	}
}

func TestAnotherRequestsDeclineIsNeitherReturnedNorStored(t *testing.T) {
	t.Parallel()
	type function = func(context.Context) error
	for name, place := range map[string]func(*idem.Operation, function) function{
		"function": func(_ *idem.Operation, pay function) function { return pay },
		"step": func(_ *idem.Operation, pay function) function {
			return func(ctx context.Context) error {
				return testenv.ErrorOf(idem.Step(ctx, "pay", func(ctx context.Context) (int, error) { return 0, pay(ctx) }))
			}
		},
		"nested call": func(op *idem.Operation, pay function) function {
			return func(ctx context.Context) error { return idem.Do(ctx, "charge", pay, idem.On(op)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := memoryOperation(t, idem.AtLeastOnce, registersDecline)
			group, cancel := context.WithCancelCause(t.Context())

			err := idem.Do(group, "order-2", place(op, payWhileCanceled(cancel, errDeclined)), idem.On(op))
			if !errors.Is(err, context.Canceled) || errors.Is(err, errDeclined) {
				t.Errorf("got %v, want only a cancellation", err)
			}
			testenv.Must(t, idem.Do(t.Context(), "order-2", place(op, nothing), idem.On(op)))
		})
	}
}

func TestDeclineStaysHiddenFromAnOuterFunctionThatCannotRecognizeIt(t *testing.T) {
	t.Parallel()
	requests, payments := memoryOperation(t, idem.AtLeastOnce), memoryOperation(t, idem.AtLeastOnce, registersDecline)
	group, cancel := context.WithCancelCause(t.Context())
	err := idem.Do(group, "request", func(ctx context.Context) error {
		return idem.Do(ctx, "order-2", payWhileCanceled(cancel, errDeclined), idem.On(payments))
	}, idem.On(requests))
	if !errors.Is(err, context.Canceled) || errors.Is(err, errDeclined) {
		t.Errorf("got %v, want only a cancellation", err)
	}
}

func TestNestedCallNeverStoresTheDeclineThatItsCallerCanceledItWith(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, registersDecline)
	_ = idem.Do(t.Context(), "batch", func(ctx context.Context) error {
		group, cancel := context.WithCancelCause(ctx)
		return idem.Do(group, "order-2", payWhileCanceled(cancel, errDeclined), idem.On(op))
	}, idem.On(op))
	testenv.Must(t, idem.Do(t.Context(), "order-2", nothing, idem.On(op)))
}

func TestNestedCallThatReturnsItsContextsErrorGainsNoDecline(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, registersDecline)
	err := idem.Do(t.Context(), "batch", func(ctx context.Context) error {
		group, cancel := context.WithCancelCause(ctx)
		return idem.Do(group, "order-2", func(ctx context.Context) error {
			cancel(errDeclined)
			return ctx.Err()
		}, idem.On(op))
	}, idem.On(op))
	if errors.Is(err, errDeclined) {
		t.Errorf("got %v, want only a cancellation", err)
	}
}

func TestCallThatAnotherDeclineCancelsBeforeItBeginsReturnsNoDecline(t *testing.T) {
	t.Parallel()
	group, cancel := context.WithCancelCause(t.Context())
	cancel(errDeclined)
	err := idem.Do(group, "order-2", nothing, idem.On(memoryOperation(t, idem.AtLeastOnce, registersDecline)))
	if !errors.Is(err, context.Canceled) || errors.Is(err, errDeclined) {
		t.Errorf("got %v, want only a cancellation", err)
	}
}

func TestFunctionSeesAnOrdinaryCauseImmediately(t *testing.T) {
	t.Parallel()
	errShutdown := errors.New("shutting down")
	caller, cancel := context.WithCancelCause(t.Context())
	testenv.Must(t, idem.Do(caller, "order-2", func(ctx context.Context) error {
		child, stop := context.WithCancel(ctx)
		defer stop()
		cancel(errShutdown)
		if got := context.Cause(ctx); !errors.Is(got, errShutdown) {
			t.Errorf("the function's cause is %v, want %v", got, errShutdown)
		}
		<-child.Done()
		if got := context.Cause(child); !errors.Is(got, errShutdown) {
			t.Errorf("a derived context's cause is %v, want %v", got, errShutdown)
		}
		return nil
	}, idem.On(memoryOperation(t, idem.AtLeastOnce, registersDecline))))
}

func TestDeclineStaysHiddenFromWorkThatOutlivesItsFunction(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, registersDecline)
	detached := make(chan context.Context, 1)
	testenv.Must(t, idem.Do(t.Context(), "request", func(ctx context.Context) error {
		detached <- context.WithoutCancel(ctx)
		return nil
	}, idem.On(op)))

	group, cancel := context.WithCancelCause(<-detached)
	err := idem.Do(group, "order-2", payWhileCanceled(cancel, errDeclined), idem.On(op))
	if !errors.Is(err, context.Canceled) || errors.Is(err, errDeclined) {
		t.Errorf("got %v, want only a cancellation", err)
	}
}
