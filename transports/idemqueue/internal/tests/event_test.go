package tests_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
)

type orderPaid struct{ ID string }

func (o orderPaid) IdempotencyKey() string { return o.ID }

// errListener is permanent, so only the failure policy can keep it from being stored.
var errListener = idem.Permanent(errors.New("broken"))

// TestEvents runs the tests with each store and guarantee.
func TestEvents(t *testing.T) {
	t.Parallel()
	for _, name := range allstores.All {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
				d := allstores.Open(t, name)
				if !d.Capabilities().Guarantees.Has(g) {
					continue
				}
				for rule, check := range eventRules {
					t.Run(g.String()+"/"+rule, func(t *testing.T) { check(t, stores.Operation(t, "events", d, g)) })
				}
			}
		})
	}
}

var eventRules = map[string]func(*testing.T, *idem.Operation){
	"a second dispatch runs only the listeners that have not succeeded": func(t *testing.T, op *idem.Operation) {
		t.Helper()
		d, err := idemevent.NewDispatcher[orderPaid](op, idemevent.With[orderPaid](idem.WithInputFingerprint()))
		testenv.Must(t, err)
		var ran []string
		broken := true
		for _, name := range []string{"first", "second", "third", "fourth"} {
			testenv.Must(t, d.Listen(name, func(context.Context, orderPaid) error {
				ran = append(ran, name)
				if broken && (name == "second" || name == "third") {
					return errListener
				}
				return nil
			}))
		}
		if err := d.Dispatch(t.Context(), orderPaid{"o-1"}); !errors.Is(err, errListener) {
			t.Errorf("got %v, want errListener", err)
		}
		broken = false
		want := []string{"first", "second", "third", "fourth", "second", "third"}
		if op.Guarantee() == idem.AtMostOnce { // the failures are stored, so these listeners never run again
			want = want[:4]
		}
		for range 2 {
			if err := d.Dispatch(t.Context(), orderPaid{"o-1"}); (err != nil) != (op.Guarantee() == idem.AtMostOnce) {
				t.Errorf("the second dispatch returned %v", err)
			}
		}
		if !slices.Equal(ran, want) {
			t.Errorf("%q ran, want %q", ran, want)
		}
		if _ = d.Dispatch(t.Context(), orderPaid{"o-2"}); len(ran) != len(want)+4 {
			t.Errorf("the dispatch of another event ran %q", ran[len(want):])
		}
	},
	"listeners with the same name run once": func(t *testing.T, op *idem.Operation) {
		t.Helper()
		runs := 0
		for range 2 {
			d, err := idemevent.NewDispatcher[orderPaid](op, idemevent.With[orderPaid](idem.WithInputFingerprint()))
			testenv.Must(t, err)
			testenv.Must(t, d.Listen("mail", func(context.Context, orderPaid) error { runs++; return nil }))
			testenv.Must(t, d.Dispatch(t.Context(), orderPaid{"o-1"}))
		}
		if runs != 1 {
			t.Errorf("got %d runs, want 1", runs)
		}
	},
	"an unknown outcome of a nested call is a failure": func(t *testing.T, op *idem.Operation) {
		t.Helper()
		payments := stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce)
		timeout := func(context.Context) error { return context.DeadlineExceeded }
		_ = idem.Do(t.Context(), "pay-1", timeout, idem.On(payments)) // the outcome of this payment is unknown
		d, err := idemevent.NewDispatcher[orderPaid](op, idemevent.With[orderPaid](idem.WithInputFingerprint()))
		testenv.Must(t, err)
		testenv.Must(t, d.Listen("pay", func(ctx context.Context, _ orderPaid) error { return idem.Do(ctx, "pay-1", timeout, idem.On(payments)) }))
		if err := d.Dispatch(t.Context(), orderPaid{"o-1"}); !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("the dispatch returned %v, although the payment's outcome is unknown", err)
		}
	},
	"an event without a key is an error": func(t *testing.T, op *idem.Operation) {
		t.Helper()
		d, err := idemevent.NewDispatcher[orderPaid](op, idemevent.With[orderPaid](idem.WithInputFingerprint()))
		testenv.Must(t, err)
		for _, name := range []string{"one", "two"} {
			testenv.Must(t, d.Listen(name, func(context.Context, orderPaid) error {
				t.Error("a listener ran for an event without a key")
				return nil
			}))
		}
		if err := d.Dispatch(t.Context(), orderPaid{""}); !errors.Is(err, idem.ErrInvalidKey) {
			t.Errorf("got %v, want idem.ErrInvalidKey", err)
		}
	},
}
