package idemevent_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

type plain struct{ ID string }

func compared[E any]() idemevent.Option[E] { return idemevent.With[E](idem.WithInputFingerprint()) }

// errBroken is permanent, so only the failure policy can keep it from being stored.
var errBroken = idem.Permanent(errors.New("broken"))

func TestEventWithoutAKeyIsAnError(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce)
	ran := func(context.Context, plain) error { t.Error("a listener ran for an event without a key"); return nil }
	l, err := idemevent.Listener(op, "mail", ran, compared[plain]())
	testenv.Must(t, err)
	if err := l(t.Context(), plain{"p"}); !errors.Is(err, idem.ErrInvalidKey) || !strings.Contains(err.Error(), "IdempotencyKey") {
		t.Errorf("got %v, want idem.ErrInvalidKey with a hint about IdempotencyKey", err)
	}
	runs := 0
	key := idem.KeyOf(func(p plain) string { return p.ID })
	l, err = idemevent.Listener(op, "mail", func(context.Context, plain) error { runs++; return nil }, idemevent.WithKey(key), compared[plain]())
	testenv.Must(t, err)
	testenv.Must(t, l(t.Context(), plain{"p"}))
	testenv.Must(t, l(t.Context(), plain{"p"}))
	if err := l(t.Context(), plain{}); !errors.Is(err, idem.ErrInvalidKey) || runs != 1 {
		t.Errorf("got %v, %v, want idem.ErrInvalidKey and 1 run", err, runs)
	}
}

func TestAtMostOnceListenerRunsOnlyOnceEvenIfItFails(t *testing.T) {
	t.Parallel()
	runs := 0
	l, err := idemevent.Listener(stores.Operation(t, "events", stores.Memory(t), idem.AtMostOnce), "mail", func(context.Context, orderPaid) error {
		runs++
		return context.DeadlineExceeded
	}, compared[orderPaid]())
	testenv.Must(t, err)
	if err := l(t.Context(), orderPaid{"o-1"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want context.DeadlineExceeded", err)
	}
	if err := l(t.Context(), orderPaid{"o-1"}); err != nil || runs != 1 {
		t.Errorf("got %v, %v, want no error and 1 run", err, runs)
	}
}

func TestListenerCanHaveItsOwnOptions(t *testing.T) {
	t.Parallel()
	d, err := idemevent.NewDispatcher[orderPaid](stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce), compared[orderPaid]())
	testenv.Must(t, err)
	runs := map[string]int{}
	listener := func(name string) func(context.Context, orderPaid) error {
		return func(context.Context, orderPaid) error { runs[name]++; return errBroken }
	}
	testenv.Must(t, d.Listen("retried", listener("retried")))
	testenv.Must(t, d.Listen("once", listener("once"), idemevent.With[orderPaid](idem.WithFailurePolicy(idem.PolicyCache))))
	for range 3 {
		if err := d.Dispatch(t.Context(), orderPaid{"o-1"}); !errors.Is(err, errBroken) {
			t.Errorf("got %v, want errBroken", err)
		}
	}
	if runs["retried"] != 3 || runs["once"] != 1 {
		t.Errorf("got the runs %v, want 3 of \"retried\" and 1 of \"once\"", runs)
	}
}

// With PolicyHold, the outcome of a failed listener is unknown until somebody records it.
func TestListenerWithAnUnknownOutcomeIsNotDone(t *testing.T) {
	t.Parallel()
	runs := 0
	l, err := idemevent.Listener(stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce), "mail", func(context.Context, orderPaid) error {
		runs++
		return errBroken
	}, idemevent.With[orderPaid](idem.WithFailurePolicy(idem.PolicyHold)), compared[orderPaid]())
	testenv.Must(t, err)
	_ = l(t.Context(), orderPaid{"o-1"})
	if err := l(t.Context(), orderPaid{"o-1"}); !errors.Is(err, idem.ErrOutcomeUnknown) || runs != 1 {
		t.Errorf("%v after %d runs, want an unknown outcome after one", err, runs)
	}
}

func TestWrongListenerIsRefused(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce)
	fn := func(context.Context, orderPaid) error { return nil }
	d, err := idemevent.NewDispatcher[orderPaid](op, compared[orderPaid]())
	testenv.Must(t, err)
	testenv.Must(t, d.Listen("mail", fn))
	for says, err := range map[string]error{
		"listener name must not be blank": d.Listen(" ", fn),
		`listener "x" must not be nil`:    d.Listen("x", nil),
		"option must not be nil":          testenv.ErrorOf(idemevent.Listener(op, "z", fn, nil)),
		"duplicate listener name":         d.Listen("mail", fn),
		"operation must not be nil":       testenv.ErrorOf(idemevent.NewDispatcher[orderPaid](nil)),
		"did you mean":                    testenv.ErrorOf(idemevent.Listener(op, "y", fn, idemevent.With[orderPaid](idem.WithWait(5)), compared[orderPaid]())),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}

func TestListenerStatesWhetherItSkipsAChangedEvent(t *testing.T) {
	t.Parallel()
	type refund struct{ Cents int }
	op := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce)
	key := idemevent.WithKey(func(refund) (string, error) { return "order-7", nil })
	fn := func(context.Context, refund) error { return nil }

	_, err := idemevent.Listener(op, "mail", fn, key)
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "idemevent.With[idemevent_test.refund]") {
		t.Errorf("got %v, want ErrConfig that names the option", err)
	}

	for name, c := range map[string]struct {
		choice idem.WrapOption
		want   error
	}{"compared": {idem.WithInputFingerprint(), idem.ErrMismatch}, "skipped": {idem.WithoutFingerprint(), nil}} {
		listen, err := idemevent.Listener(op, name, fn, key, idemevent.With[refund](c.choice))
		testenv.Must(t, err)
		testenv.Must(t, listen(t.Context(), refund{500}))
		if err := listen(t.Context(), refund{900}); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
