package recovery_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/delivery"
	"github.com/idem-go/idem/transports/internal/recovery"
)

type handleFunc = func(context.Context, string) idemqueue.Decision

func ownKey(m string) (string, error) { return m, nil }

func panicking(context.Context, string) error { panic("a bug") }

func newHandler(t *testing.T, g idem.Guarantee, key idem.KeyFunc[string], fn func(context.Context, string) error, opts ...idem.WrapOption) handleFunc {
	t.Helper()
	var log testenv.Log
	handle, err := idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), g, idem.WithLogger(log.Logger())), "charge", key, fn, opts...)
	testenv.Must(t, err)
	return handle
}

// wantActions delivers m once for each action, as an adapter's Run would.
func wantActions(ctx context.Context, t *testing.T, handle handleFunc, m string, want ...idemqueue.Action) {
	t.Helper()
	ctx = delivery.WithMessage(ctx, delivery.Message{Name: func() string { return "message 1" }})
	var got []idemqueue.Action
	for range want {
		got = append(got, recovery.Handler(handle)(ctx, m).Action)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPanicIsNeverStoredAsADecline(t *testing.T) {
	t.Parallel()
	runs := 0
	handle := newHandler(t, idem.AtLeastOnce, ownKey, func(context.Context, string) error {
		runs++
		if runs == 1 {
			panic(idem.Permanent(errors.New("declined")))
		}
		return nil
	}, idem.WithFailurePolicy(idem.PolicyCache), idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain }))
	wantActions(t.Context(), t, handle, "order-7", idemqueue.Retry, idemqueue.Ack)
}

func TestPanicOfAKeylessMessageIsRetriedAndCountedUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	handle := newHandler(t, idem.AtMostOnce, ownKey, panicking, idemqueue.WithOptionalKey(), idemqueue.WithMaxFailures(2))
	wantActions(t.Context(), t, handle, "", idemqueue.Retry, idemqueue.DeadLetter)
}

func TestPanicInTheKeyFunctionMakesADeadLetter(t *testing.T) {
	t.Parallel()
	handle := newHandler(t, idem.AtLeastOnce, func(string) (string, error) { panic("a bug") }, panicking)
	wantActions(t.Context(), t, handle, "order-7", idemqueue.DeadLetter)
}

func TestPanicInTheProgramsWrapperIsLoggedAndRetried(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	wrapper := func(context.Context, string) idemqueue.Decision { panic("a bug") }
	wantActions(idemqueue.ContextWithLogger(t.Context(), log.Logger()), t, wrapper, "order-7", idemqueue.Retry)
	log.WantLines(t, 1, "message 1", "a bug", "recovery_test.go")
}

func TestProgramsOwnRecoveryStillDecides(t *testing.T) {
	t.Parallel()
	handle := newHandler(t, idem.AtLeastOnce, ownKey, panicking)
	wrapper := func(ctx context.Context, m string) (d idemqueue.Decision) {
		defer func() {
			if recover() == "a bug" {
				d.Action = idemqueue.DeadLetter
			}
		}()
		return handle(ctx, m)
	}
	wantActions(t.Context(), t, wrapper, "order-7", idemqueue.DeadLetter)
}

func TestDeadLetterIsNotStoredIfItsFunctionPanics(t *testing.T) {
	t.Parallel()
	dead := recovery.Dead(func(context.Context, string, error) error { panic("a bug") })
	testenv.WantMessage(t, dead(t.Context(), "order-7", nil), "a bug")
}
