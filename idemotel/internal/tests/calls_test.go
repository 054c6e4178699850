package tests_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// attributes returns the attributes of a call in idem.call.duration. failure is the value of
// error.type, or "" for a success.
func attributes(g idem.Guarantee, outcome, failure string) string {
	text := "idem.guarantee=" + g.String() + ",idem.operation=payments,idem.outcome=" + outcome
	if failure != "" {
		text = "error.type=" + failure + "," + text
	}
	return text
}

func TestCallsAreCountedByOutcomeUnderEachGuarantee(t *testing.T) {
	t.Parallel()
	for _, g := range guarantees {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			r := newRecorder(t)
			op := idem.On(r.operation(t, allstores.Open(t, testenv.SQLite), g))
			testenv.Must(t, idem.Do(t.Context(), "pay-1", func(context.Context) error {
				if err := idem.Do(context.Background(), "pay-1", nothing, op); err == nil {
					t.Error("the function ran again for a duplicate")
				}
				return nil
			}, op, idem.WithFingerprint("500 EUR")))
			testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, op, idem.WithFingerprint("500 EUR")))
			testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, op, idem.WithFingerprint("500 EUR")))
			if err := idem.Do(t.Context(), "pay-1", nothing, op, idem.WithFingerprint("900 EUR")); !errors.Is(err, idem.ErrMismatch) {
				t.Errorf("got %v, want idem.ErrMismatch", err)
			}
			calls := r.read(t, "idem.call.duration")
			for want, n := range map[string]int64{
				attributes(g, "ran", ""):                    1,
				attributes(g, "replayed", ""):               2,
				attributes(g, "in_progress", "in_progress"): 1,
				attributes(g, "mismatch", "mismatch"):       1,
			} {
				if calls[want].count != n {
					t.Errorf("%d calls with %s, want %d; all: %v", calls[want].count, want, n, calls)
				}
			}
		})
	}
}

func TestEachKindOfCallHasItsOwnOutcomeAttribute(t *testing.T) {
	t.Parallel()
	type calls func(ctx context.Context, op idem.ExecuteOption)
	fails := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	twice := func(err error, opts ...idem.ExecuteOption) calls {
		return func(ctx context.Context, op idem.ExecuteOption) {
			for range 2 {
				_ = idem.Do(ctx, "pay-1", fails(err), append(opts, op)...)
			}
		}
	}
	declined := &fs.PathError{Op: "charge", Path: "card", Err: errors.New("declined")}
	for name, c := range map[string]struct {
		guarantee idem.Guarantee
		opts      []idem.OperationOption
		claims    error // the error with which the store refuses claims
		do        calls
		failure   string
	}{
		"ran":      {do: twice(declined, allPermanent), failure: "*fs.PathError"},
		"replayed": {do: twice(declined, allPermanent), failure: "*fs.PathError"},
		"unknown":  {guarantee: idem.AtMostOnce, do: twice(context.Canceled), failure: "unknown"},
		"panicked": {failure: "panicked", do: func(ctx context.Context, op idem.ExecuteOption) {
			defer func() { _ = recover() }()
			_ = idem.Do(ctx, "pay-1", func(context.Context) error { panic("a bug") }, op)
		}},
		"key_expired": {
			opts: []idem.OperationOption{idem.WithRetention(time.Second), idem.WithTombstone(time.Hour)}, failure: "key_expired",
			do: func(ctx context.Context, op idem.ExecuteOption) {
				_ = idem.Do(ctx, "pay-1", nothing, op)
				time.Sleep(2 * time.Second)
				_ = idem.Do(ctx, "pay-1", nothing, op)
			},
		},
		"result_omitted": {
			opts: []idem.OperationOption{idem.WithMaxResultSize(1)}, failure: "result_omitted",
			do: func(ctx context.Context, op idem.ExecuteOption) {
				for range 2 {
					_, _ = idem.Execute(ctx, "pay-1", func(context.Context) (string, error) { return "a receipt", nil }, op)
				}
			},
		},
		"unreadable": {failure: "unreadable", do: func(ctx context.Context, op idem.ExecuteOption) {
			_, _ = idem.Execute(ctx, "pay-1", func(context.Context) (string, error) { return "a receipt", nil }, op)
			_, _ = idem.Execute(ctx, "pay-1", func(context.Context) (int, error) { return 1, nil }, op)
		}},
		"store_error": {claims: driver.ErrBusy, do: twice(nil), failure: "store_error"},
		"misuse":      {claims: driver.ErrInvalid, do: twice(nil), failure: "misuse"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRecorder(t)
				g := max(c.guarantee, idem.AtLeastOnce)
				store := &faulty{Driver: stores.Memory(t), claims: c.claims}
				c.do(t.Context(), idem.On(r.operation(t, store, g, c.opts...)))
				if calls := r.read(t, "idem.call.duration"); calls[attributes(g, name, c.failure)].count == 0 {
					t.Errorf("no call is counted as %q: %v", name, calls)
				}
			})
		})
	}
}

func TestRefusalIsAStoreErrorWithItsOwnErrorType(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		op := r.operation(t, overload.NewStore(t), idem.AtLeastOnce, idem.WithLoadShedding(time.Second))
		overload.Jam(t, op)
		overload.WantRefusal(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op)))
		if calls := r.read(t, "idem.call.duration"); calls[attributes(idem.AtLeastOnce, "store_error", "overloaded")].count != 1 {
			t.Errorf("got %v, want one store_error of the type overloaded", calls)
		}
	})
}

func TestDurationsOfCallsFunctionsAndRequestsAreMeasured(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		slow := faults.Inject(stores.Memory(t), func(faults.Call) faults.CallFault { return faults.CallFault{Delay: time.Second} })
		op := idem.On(r.operation(t, slow, idem.AtLeastOnce))
		for range 2 {
			testenv.Must(t, idem.Do(t.Context(), "pay-1", func(context.Context) error { time.Sleep(5 * time.Second); return nil }, op))
		}
		for metric, want := range map[string]map[string]measured{
			"idem.call.duration": {
				attributes(idem.AtLeastOnce, "ran", ""):      {1, 7},
				attributes(idem.AtLeastOnce, "replayed", ""): {1, 1},
			},
			"idem.function.duration": {"idem.guarantee=AtLeastOnce,idem.operation=payments": {1, 5}},
			"idem.store.duration": {
				"idem.request=claim,idem.store=memory":    {2, 2},
				"idem.request=complete,idem.store=memory": {1, 1},
			},
		} {
			got := r.read(t, metric)
			for attributes, m := range want {
				if got[attributes] != m {
					t.Errorf("%s with %s: got %v, want %v", metric, attributes, got[attributes], m)
				}
			}
			if len(got) != len(want) {
				t.Errorf("%s: got %v, want %v", metric, got, want)
			}
		}
	})
}

func TestMetricsDoNotContainKeys(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	op := idem.On(r.operation(t, &faulty{Driver: stores.Memory(t), completes: driver.ErrLost}, idem.AtLeastOnce))
	for range 2 {
		_ = idem.Do(t.Context(), "pay-1", nothing, op)
	}
	for _, metric := range []string{"idem.call.duration", "idem.function.duration", "idem.store.duration", "idem.notices"} {
		found := r.read(t, metric)
		if len(found) == 0 {
			t.Errorf("the metric %s has no values", metric)
		}
		for attributes := range found {
			if strings.Contains(attributes, "pay-1") {
				t.Errorf("%s contains the key: %s", metric, attributes)
			}
		}
	}
}
