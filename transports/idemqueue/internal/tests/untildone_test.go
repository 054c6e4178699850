package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestHandlerAndListenerRefuseUntilDone(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	handle := func(context.Context, string) error { return nil }
	opts := []idem.WrapOption{idem.UntilDone(), idem.WithFailurePolicy(idem.PolicyCache)}

	_, err := idemqueue.Handler(op, "charge", idem.KeyOf(func(id string) string { return id }), handle, opts...)
	testenv.WantMessage(t, err, "call that function from the handler")
	_, err = idemevent.Listener(op, "charge", handle, idemevent.With[string](opts...))
	testenv.WantMessage(t, err, "call that function from the handler")
}

// The limit of one failure shows that a pending payment never becomes a dead letter.
func TestMessageIsRetriedUntilItsUntilDoneCallHasAnOutcome(t *testing.T) {
	t.Parallel()
	for want, ending := range map[idemqueue.Action]error{idemqueue.Ack: nil, idemqueue.DeadLetter: idem.Permanent(errors.New("declined"))} {
		synctest.Test(t, func(t *testing.T) {
			store, key := stores.Memory(t), idem.KeyOf(func(id string) string { return id })
			payments := stores.Operation(t, "payments", store, idem.AtLeastOnce)
			reply := errors.New("no reply")
			pay, err := idem.Wrap(payments, "charge", key, func(context.Context, string) (bool, error) { return true, reply }, idem.UntilDone())
			testenv.Must(t, err)
			handle, err := idemqueue.Handler(stores.Operation(t, "orders", store, idem.AtLeastOnce), "pay", key, func(ctx context.Context, id string) error {
				_, err := pay(ctx, id)
				if errors.As(err, new(*idem.ReplayedError)) {
					return idem.Permanent(err)
				}
				return err
			}, idemqueue.WithMaxFailures(1))
			testenv.Must(t, err)

			for range 2 {
				if d := handle(t.Context(), "order-7"); d.Action != idemqueue.Retry || d.Delay == 0 {
					t.Errorf("got %+v for a pending payment, want a retry after a delay", d)
				}
			}
			reply = ending
			time.Sleep(time.Hour)
			testenv.Must(t, payments.ResumeOnce(t.Context()))
			if d := handle(t.Context(), "order-7"); d.Action != want {
				t.Errorf("got %+v, want %v", d, want)
			}
		})
	}
}
