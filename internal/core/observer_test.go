package core_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// kindsOf returns the kinds of the notices that a call causes.
func kindsOf(call func(idem.ExecuteOption)) []idem.NoticeKind {
	var kinds []idem.NoticeKind
	call(idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { kinds = append(kinds, n.Kind) }}))
	return kinds
}

func TestObserverGetsANoticeOfEachEvent(t *testing.T) {
	t.Parallel()
	lost := func(context.Context, func() error) error { return driver.ErrLost }
	for want, call := range map[idem.NoticeKind]func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption){
		idem.NoticeWaiting: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			busy(t, store, idem.AtLeastOnce, time.Second, nil)
			_ = idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.AtLeastOnce)), idem.WithWait(time.Minute), opt)
		},
		idem.NoticeTakeover: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			dead := driver.ClaimParams{
				Key: driver.Key{Scope: "payments", ID: "pay-42"}, Token: driver.Token{1}, Lease: time.Second,
				OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Retention: time.Hour, Format: 1,
			}
			if _, err := store.Claim(t.Context(), dead); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			_ = idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.AtLeastOnce)), opt)
		},
		idem.NoticeLeaseLost: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			store.Set(&store.RenewHook, lost)
			_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { <-ctx.Done(); return nil },
				idem.On(operationOn(t, store, idem.AtLeastOnce)), opt)
		},
		idem.NoticeNotRecorded: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			store.Set(&store.CompleteHook, lost)
			_ = idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.AtLeastOnce)), opt)
		},
		idem.NoticeFailedOpen: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			store.ClaimHooks = []spy.Hook{spy.Fails, spy.Fails, spy.Fails}
			_ = idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.AtLeastOnce)), idem.WithFailOpen(), opt)
		},
		idem.NoticeRetry: func(t *testing.T, store *spy.Driver, opt idem.ExecuteOption) {
			t.Helper()
			store.ClaimHooks = []spy.Hook{spy.Loses}
			_ = idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.AtLeastOnce)), opt)
		},
	} {
		t.Run(want.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				if kinds := kindsOf(func(opt idem.ExecuteOption) { call(t, store, opt) }); !slices.Contains(kinds, want) {
					t.Errorf("the observer got the notices %v", kinds)
				}
			})
		})
	}
}

func TestErrorsAndInspectNameTheOwnerOfAKey(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	owner := func(name string) idem.Option { return idem.WithOwner(func(context.Context) string { return name }) }
	lease := operationOn(t, store, idem.AtLeastOnce, owner("api-1"))
	err := idem.Do(t.Context(), "pay-42", func(context.Context) error {
		rec, found, err := lease.Inspect(context.Background(), "pay-42")
		if err != nil || !found || rec.Owner != "api-1" {
			t.Errorf("Inspect: %+v, %v", rec, err)
		}
		for where, op := range map[string]*idem.Operation{"in this process": lease, "elsewhere": operationOn(t, store, idem.AtLeastOnce)} {
			err = idem.Do(context.Background(), "pay-42", nothing, idem.On(op))
			if e := idemError(t, err, idem.ErrInProgress); e.Owner != "api-1" {
				t.Errorf("%s: %+v", where, e)
			}
		}
		return nil
	}, idem.On(lease))
	testenv.Must(t, err)
	transfers := operationOn(t, store, idem.AtMostOnce)
	_ = idem.Do(t.Context(), "pay-43", func(context.Context) error { return context.Canceled }, idem.On(transfers))
	err = idem.Do(t.Context(), "pay-43", nothing, idem.On(transfers), owner("api-2"))
	if e := idemError(t, err, idem.ErrOutcomeUnknown); e.Owner == "" || e.Owner == "api-2" {
		t.Errorf("the owner of the unknown run is %q", e.Owner)
	}
}

func TestReplayNamesTheOwnerOfTheRun(t *testing.T) {
	t.Parallel()
	name := func(o string) idem.Option { return idem.WithOwner(func(context.Context) string { return o }) }
	store := stores.Memory(t)
	for where, op := range map[string]*idem.Operation{
		"from the store": operationOn(t, store, idem.AtLeastOnce),
		"from the cache": operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10)),
	} {
		for i, want := range []bool{true, false, false} {
			got, err := idem.ExecuteResult(t.Context(), where, (&charge{}).Run, idem.On(op), name("api-"+strconv.Itoa(i)))
			if err != nil || got.Ran != want || got.Replayed == want || got.Owner != "api-0" {
				t.Errorf("call %d, %s: %+v, %v", i, where, got.Info, err)
			}
		}
	}
}

func TestOwnerFunctionGetsTheContextOfTheObserver(t *testing.T) {
	t.Parallel()
	type span struct{}
	op := memoryOperation(t, idem.AtLeastOnce,
		idem.WithObserver(idem.Observer{Begin: func(ctx context.Context, _ idem.Info) context.Context {
			return context.WithValue(ctx, span{}, "span 7")
		}}),
		idem.WithOwner(func(ctx context.Context) string { return ctx.Value(span{}).(string) }))
	got, err := idem.ExecuteResult(t.Context(), "pay-42", (&charge{}).Run, idem.On(op))
	if err != nil || got.Owner != "span 7" {
		t.Errorf("%+v, %v", got.Info, err)
	}
}

func TestObserverGetsTheRunTimeOfTheFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ended []idem.Info
		op := memoryOperation(t, idem.AtMostOnce, idem.WithObserver(idem.Observer{
			End: func(_ context.Context, info idem.Info, _ error, took time.Duration) {
				ended = append(ended, info)
				if took < info.RunTime {
					t.Errorf("the call took %v, its function %v", took, info.RunTime)
				}
			},
		}))
		slow := func(context.Context) error { time.Sleep(2 * time.Second); return nil }
		for range 2 {
			testenv.Must(t, idem.Do(t.Context(), "pay-42", slow, idem.On(op)))
		}
		func() {
			defer func() { _ = recover() }()
			_ = idem.Do(t.Context(), "pay-43", func(ctx context.Context) error { _ = slow(ctx); panic("a bug") }, idem.On(op))
		}()
		for i, want := range []time.Duration{2 * time.Second, 0, 2 * time.Second} {
			if ended[i].RunTime != want || ended[i].Guarantee != idem.AtMostOnce {
				t.Errorf("call %d: %+v, want a run of %v", i, ended[i], want)
			}
		}
	})
}

// unreadableStore fails every inspection, as a store does during an outage.
type unreadableStore struct{ *spy.Driver }

func (unreadableStore) Inspect(context.Context, driver.InspectParams) (driver.InspectResult, error) {
	return driver.InspectResult{}, spy.ErrCut
}

func TestObserverSeesACallThatFailsWhileLookingForAnEarlierRecord(t *testing.T) {
	t.Parallel()
	wasUnscoped := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, nil })
	succeed := func(context.Context) error { return nil }
	withUnscopedRecord := spy.New(t)
	testenv.Must(t, idem.Do(t.Context(), "pay-42", succeed, idem.On(stores.Operation(t, "payments", withUnscopedRecord, idem.AtLeastOnce))))

	for name, row := range map[string]struct {
		store  driver.Driver
		lookup idem.OperationOption
		want   error
	}{
		"an outage hides a former key":            {unreadableStore{spy.New(t)}, wasUnscoped, idem.ErrStore},
		"an outage hides the first format":        {unreadableStore{spy.New(t)}, idem.WithFirstFormat(true), idem.ErrStore},
		"a former key may be another principal's": {withUnscopedRecord, wasUnscoped, idem.ErrOutcomeUnknown},
	} {
		var begun int
		var ended []error
		op := stores.Operation(t, "payments", row.store, idem.AtLeastOnce, row.lookup, idem.WithObserver(idem.Observer{
			Begin: func(ctx context.Context, _ idem.Info) context.Context { begun++; return ctx },
			End:   func(_ context.Context, _ idem.Info, err error, _ time.Duration) { ended = append(ended, err) },
		}))
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(id string) string { return id }), func(ctx context.Context, _ string) (bool, error) {
			return true, succeed(ctx)
		}, idem.WithScope("ann"), idem.WithInputFingerprint())
		testenv.Must(t, err)

		_, err = pay(t.Context(), "pay-42")
		if !errors.Is(err, row.want) || begun != 1 || !slices.Equal(ended, []error{err}) {
			t.Errorf("%s: got %v, with %d beginnings and the endings %v; want %v, observed once", name, err, begun, ended, row.want)
		}
	}
}

// strictDate can't decode what it encodes.
type strictDate struct{ Year int }

func (d *strictDate) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%04d-00-00", d.Year), nil
}

func (*strictDate) UnmarshalText(text []byte) error {
	return testenv.ErrorOf(time.Parse(time.DateOnly, string(text)))
}

func TestFieldThatCannotBeDecodedIsNamed(t *testing.T) {
	t.Parallel()
	type bill struct{ Terms struct{ Due strictDate } }
	var reported string
	op := stores.Operation(t, "bills", stores.Memory(t), idem.AtLeastOnce,
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { reported = n.Err.Error() }}))

	var b bill
	b.Terms.Due.Year = 2027
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (bill, error) { return b, nil }, idem.On(op))
	testenv.Must(t, err)
	if want := "bill.Terms.Due"; !strings.Contains(reported, want) {
		t.Errorf("got the notice %q, want one that names %s", reported, want)
	}
}

func TestNoticeDescribesTheRunThatItIsAbout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		about := map[idem.NoticeKind]idem.Info{}
		observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { about[n.Kind] = n.Info }})
		store := stores.Memory(t)
		operations.Busy(t, store, idem.AtLeastOnce, time.Second, nil)

		// A reconciler silences only the notice about an unknown outcome.
		reconciler := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
		waiter := operationOn(t, store, idem.AtLeastOnce, observer, reconciler, operations.ReconcileAtOnce, idem.WithWait(time.Minute))
		testenv.Must(t, idem.Do(t.Context(), "pay-42", nothing, idem.On(waiter)))
		if got := about[idem.NoticeWaiting]; got.Attempt != 1 || got.Owner == "" || got.LeftUnknown {
			t.Errorf("got %+v, want the attempt and owner of the other call", got)
		}

		_ = idem.Do(t.Context(), "pay-43", endsWith(io.EOF), idem.On(memoryOperation(t, idem.AtMostOnce, observer)))
		if got := about[idem.NoticeOutcomeUnknown]; !got.LeftUnknown {
			t.Errorf("got %+v, want LeftUnknown", got)
		}

		jobs := memoryOperation(t, idem.AtLeastOnce, observer)
		enqueue, err := idem.Later(jobs, "payout", idem.KeyOf(strconv.Itoa), func(context.Context, int) error { return idem.Permanent(io.EOF) })
		testenv.Must(t, err)
		testenv.Must(t, errors.Join(enqueue(t.Context(), 7), jobs.Drain(t.Context())))
		if got := about[idem.NoticeDeadLetter]; got.Operation != jobs.Alias() || got.Guarantee != idem.AtLeastOnce {
			t.Errorf("got %+v, want the job's operation and guarantee", got)
		}
	})
}
