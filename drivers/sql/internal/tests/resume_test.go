package tests_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type order struct {
	ID    string
	Cents int
}

// shop has a payment function with two steps.
type shop struct {
	charges, orders atomic.Int64
	afterCharge     func(ctx context.Context) error // nil: nothing happens between the steps
}

func (s *shop) pay(ctx context.Context, o order) (string, error) {
	charge, err := idem.Step(ctx, "charge", func(context.Context) (string, error) {
		return fmt.Sprintf("charge %d of %d", s.charges.Add(1), o.Cents), nil
	})
	if err == nil && s.afterCharge != nil {
		err = s.afterCharge(ctx)
	}
	if err != nil {
		return "", err
	}
	_, err = idem.Step(ctx, "order", func(context.Context) (int64, error) { return s.orders.Add(1), nil })
	return charge, err
}

func orderID(o order) (string, error) { return o.ID, nil }

// program is a process that takes payments. Its channels receive each notice, and the error of each
// finished call.
type program struct {
	payments *idem.Operation
	payOnce  func(context.Context, order) (string, error)
	notices  chan idem.Notice
	finished chan error // the errors of finished calls
}

func newProgram(t *testing.T, store driver.Driver, s *shop, opts ...idem.OperationOption) *program {
	t.Helper()
	p := &program{notices: make(chan idem.Notice, 100), finished: make(chan error, 100)}
	var err error
	p.payments, err = idem.New("payments", store, idem.AtLeastOnce, append([]idem.OperationOption{
		idem.WithLeaseTTL(time.Minute),
		idem.WithObserver(idem.Observer{
			Notice: func(_ context.Context, n idem.Notice) {
				if n.Kind == idem.NoticeResumed || n.Kind == idem.NoticeNotResumed {
					p.notices <- n
				}
			},
			End: func(_ context.Context, _ idem.Info, err error, _ time.Duration) { p.finished <- err },
		}),
	}, opts...)...)
	testenv.Must(t, err)
	p.payOnce, err = idem.Wrap(p.payments, "pay", orderID, s.pay, idem.Resumable(), idem.WithInputFingerprint())
	testenv.Must(t, err)
	return p
}

// waitForCall waits for the end of a call, and ignores its error.
func (p *program) waitForCall() { <-p.finished } //nolint:errcheck // see above

// resume runs Operation.Resume until the test ends.
func (p *program) resume(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() { over <- p.payments.Resume(ctx) }()
	t.Cleanup(func() {
		cancel()
		testenv.Must(t, <-over)
	})
}

func TestCallOfACrashedProcessIsFinishedWithoutItsClient(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		s, dead := new(shop), &dying{Store: b.Store}
		s.afterCharge = func(ctx context.Context) error { // from now on, the store gets no more requests
			dead.dead.Store(true)
			return context.Canceled
		}
		first := newProgram(t, dead, s)
		if _, err := first.payOnce(t.Context(), order{"o-1", 500}); err == nil {
			t.Fatal("the call succeeded, but its process should be dead")
		}
		b.rest(t, "o-1")
		s.afterCharge = nil
		second := newProgram(t, b.Store, s)
		second.resume(t)
		testenv.Must(t, <-second.finished)
		if n := <-second.notices; n.Kind != idem.NoticeResumed || n.Info.Attempt != 1 || n.Info.Key != "o-1" {
			t.Errorf("unexpected notice: %+v", n)
		}
		got, err := second.payOnce(t.Context(), order{"o-1", 500})
		if err != nil || got != "charge 1 of 500" || s.charges.Load() != 1 || s.orders.Load() != 1 {
			t.Errorf("the client got %q, %v after %d charges and %d orders", got, err, s.charges.Load(), s.orders.Load())
		}
	})
}

func TestCallWhoseClientHasLeftIsFinished(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		s := new(shop)
		client, leave := context.WithCancel(t.Context())
		s.afterCharge = func(ctx context.Context) error {
			leave()
			return ctx.Err()
		}
		p := newProgram(t, b.Store, s)
		if _, err := p.payOnce(client, order{"o-1", 500}); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		p.waitForCall()
		b.rest(t, "o-1")
		s.afterCharge = nil
		p.resume(t)
		testenv.Must(t, <-p.finished)
		if s.charges.Load() != 1 || s.orders.Load() != 1 {
			t.Errorf("%d charges and %d orders, want one of each", s.charges.Load(), s.orders.Load())
		}
	})
}

func (b *testStore) unfinished(t *testing.T) (ids []string) {
	t.Helper()
	res, err := b.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "8:payments,3:pay,", Limit: 100})
	testenv.Must(t, err)
	for _, k := range res.Keys {
		ids = append(ids, k.Key.ID)
	}
	return ids
}

func TestOnlyUnfinishedKeysAreResumed(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		s := new(shop)
		p := newProgram(t, b.Store, s)
		if _, err := p.payOnce(t.Context(), order{"done", 500}); err != nil {
			t.Fatal(err)
		}
		early, err := idem.Wrap(p.payments, "early", orderID, func(context.Context, order) (string, error) {
			return "", context.DeadlineExceeded
		}, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)
		if _, err := early(t.Context(), order{"no step", 500}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		s.afterCharge = func(context.Context) error { return context.DeadlineExceeded }
		if _, err := p.payOnce(t.Context(), order{"charged", 500}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		running, finish := make(chan struct{}), make(chan struct{})
		s.afterCharge = func(context.Context) error { close(running); <-finish; return nil }
		over := make(chan error, 1)
		go func() { _, err := p.payOnce(context.Background(), order{"running", 500}); over <- err }()
		<-running
		if got := b.unfinished(t); len(got) != 1 || got[0] != "charged" {
			t.Errorf("the unfinished keys are %q, want only the charged one", got)
		}
		close(finish)
		testenv.Must(t, <-over)
		res, err := b.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "8:payments,5:early,", Limit: 100})
		if testenv.Must(t, err); len(res.Keys) != 0 {
			t.Errorf("a function without a finished step would be resumed: %+v", res.Keys)
		}
	})
}

func TestKeyIsNotResumedByAnotherVersionOfItsFunction(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := &shop{afterCharge: func(context.Context) error { return context.DeadlineExceeded }}
	p := newProgram(t, b.Store, s)
	_, _ = p.payOnce(t.Context(), order{"o-1", 500})
	b.rest(t, "o-1")

	changed, err := idem.New("payments", b.Store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Minute),
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { p.notices <- n }}))
	testenv.Must(t, err)
	_, err = idem.Wrap(changed, "pay", func(o order) (string, error) { return "order " + o.ID, nil }, s.pay, idem.Resumable(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	p.payments = changed
	p.resume(t)
	if n := <-p.notices; n.Kind != idem.NoticeNotResumed || !strings.Contains(n.Err.Error(), "now returns a different key") {
		t.Errorf("%+v", n)
	}
	if got := b.unfinished(t); len(got) != 1 {
		t.Errorf("the unfinished keys are %q, want the key to stay due for other processes", got)
	}
}

func TestResumableChecksTheOperation(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for g, want := range map[idem.Guarantee]string{
		idem.ExactlyOnce: "leave nothing to resume", idem.AtMostOnce: "requires WithReconcile",
		idem.AtLeastOnce: "another function uses this name",
	} {
		op, err := idem.New("payments", b.Store, g)
		testenv.Must(t, err)
		for range 2 {
			_, err = idem.Wrap(op, "pay", orderID, new(shop).pay, idem.Resumable(), idem.WithoutFingerprint())
		}
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", g, err)
		}
	}
	for want, opt := range map[string]idem.OperationOption{
		"requires WithReconcile":        idem.WithFailurePolicy(idem.PolicyHold),
		"WithFailOpen is not supported": idem.WithFailOpen(),
	} {
		_, err := idem.Wrap(stores.Operation(t, "payments", b.Store, idem.AtLeastOnce, opt), "pay", orderID, new(shop).pay, idem.Resumable(), idem.WithoutFingerprint())
		testenv.WantMessage(t, err, want)
	}
}

func TestUnfinishedKeyIsNotGivenToAnotherRequest(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		s := &shop{afterCharge: func(context.Context) error { return context.DeadlineExceeded }}
		p := newProgram(t, b.Store, s)
		_, _ = p.payOnce(t.Context(), order{"o-1", 500})
		p.waitForCall()
		b.rest(t, "o-1")
		s.afterCharge = nil
		if _, err := p.payOnce(t.Context(), order{"o-1", 900}); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("a call with another amount returned %v, want ErrMismatch", err)
		}
		p.waitForCall()
		p.resume(t)
		testenv.Must(t, <-p.finished)
		if got, err := p.payOnce(t.Context(), order{"o-1", 500}); got != "charge 1 of 500" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// newOrder is the type of an order in a later version of the program.
type newOrder struct {
	ID    string
	Cents int
	Note  string
}

func TestNewVersionWithAnotherInputFieldFinishesOldCalls(t *testing.T) {
	t.Parallel()
	b := setup(t)
	name := idem.WithTypeName[order]("order")
	s := &shop{afterCharge: func(context.Context) error { return context.DeadlineExceeded }}
	old := newProgram(t, b.Store, s, name)
	_, _ = old.payOnce(t.Context(), order{"o-1", 500})
	b.rest(t, "o-1")

	s.afterCharge = nil
	done := make(chan newOrder, 1)
	payments, err := idem.New("payments", b.Store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Minute),
		idem.WithTypeName[newOrder]("order"))
	testenv.Must(t, err)
	later := &program{payments: payments}
	_, err = idem.Wrap(payments, "pay", func(o newOrder) (string, error) { return o.ID, nil }, func(ctx context.Context, o newOrder) (string, error) {
		done <- o
		return s.pay(ctx, order{o.ID, o.Cents})
	}, idem.Resumable(), idem.WithInputFingerprint())
	testenv.Must(t, err)
	later.resume(t)
	if o := <-done; o != (newOrder{"o-1", 500, ""}) {
		t.Errorf("%+v", o)
	}
}

func TestPanicInAResumedFunctionDoesNotEndTheProcess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := &shop{afterCharge: func(context.Context) error { return context.DeadlineExceeded }}
	p := newProgram(t, b.Store, s)
	_, _ = p.payOnce(t.Context(), order{"o-1", 500})
	p.waitForCall()
	b.rest(t, "o-1")
	var panicked atomic.Bool
	s.afterCharge = func(context.Context) error {
		if panicked.CompareAndSwap(false, true) {
			panic("a mistake of the program")
		}
		return nil
	}
	p.resume(t)
	testenv.Must(t, <-p.finished) // a panic has no error
	for len(b.unfinished(t)) == 0 && len(p.finished) == 0 {
		time.Sleep(time.Millisecond) // until the key is released, unless Resume has already finished it on a stalled machine
	}
	b.rest(t, "o-1")
	testenv.Must(t, <-p.finished)
	if s.charges.Load() != 1 || s.orders.Load() != 1 {
		t.Errorf("%d charges and %d orders, want one of each", s.charges.Load(), s.orders.Load())
	}
}

func TestClaimWhoseReplyWasLostIsNotResumed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	lost := &losing{Store: b.Store}
	p := newProgram(t, lost, new(shop))
	lost.claims.Store(true)
	if _, err := p.payOnce(t.Context(), order{"o-1", 500}); !errors.Is(err, idem.ErrStore) {
		t.Fatal(err)
	}
	lost.claims.Store(false)
	testenv.Must(t, p.payments.Drain(t.Context()))
	if rec, ok, err := p.payments.Inspect(t.Context(), "o-1", idem.WithScope("pay")); err != nil || ok && rec.State != driver.StateReleased {
		t.Errorf("%+v, %v, %v", rec, ok, err)
	}
	if got := b.unfinished(t); len(got) != 0 {
		t.Errorf("the call returned that the function did not run, but these keys would be resumed: %q", got)
	}
}

// losing is a store that loses the replies to claims while its claims field is true.
type losing struct {
	*idemsql.Store

	claims atomic.Bool
}

func (l *losing) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := l.Store.Claim(ctx, p)
	if l.claims.Load() {
		return driver.ClaimResult{}, driver.ErrUnknown
	}
	return res, err
}

func TestUnknownOutcomeIsReconciledWithoutAClient(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		for name, row := range map[string]struct {
			dies    bool
			outcome idem.Outcome
			runs    int64
			want    string
		}{
			"died-booked":       {true, idem.Succeeded("booked"), 1, "booked"},
			"failed-booked":     {false, idem.Succeeded("booked"), 1, "booked"},
			"failed-not-booked": {false, idem.NotRun(), 2, "run 2"},
		} {
			store, runs, answered := &dying{Store: b.Store}, atomic.Int64{}, make(chan struct{}, 10)
			op := stores.Operation(t, idem.Alias(name), store, idem.AtMostOnce, idem.WithLeaseTTL(time.Minute),
				idem.WithReconcileAfter(0), idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return row.outcome, nil }),
				idem.WithObserver(idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) { answered <- struct{}{} }}))
			pay, err := idem.Wrap(op, "pay", orderID, func(context.Context, order) (string, error) {
				if n := runs.Add(1); n > 1 {
					return fmt.Sprint("run ", n), nil
				}
				store.dead.Store(row.dies)
				return "", context.DeadlineExceeded
			}, idem.Resumable(), idem.WithoutFingerprint())
			testenv.Must(t, err)
			if _, err := pay(t.Context(), order{"o-1", 500}); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			<-answered
			b.rest(t, "o-1")
			store.dead.Store(false)
			(&program{payments: op}).resume(t)
			<-answered
			got, err := pay(t.Context(), order{"o-1", 500})
			if got != row.want || err != nil || runs.Load() != row.runs {
				t.Errorf("%s: the client got %q, %v after %d runs", name, got, err, runs.Load())
			}
		}
	})
}

// halfPaid returns a program that has charged these orders, but has not finished their payments.
func halfPaid(t *testing.T, b *testStore, s *shop, ids ...string) *program {
	t.Helper()
	s.afterCharge = func(context.Context) error { return context.DeadlineExceeded }
	p := newProgram(t, b.Store, s)
	for _, id := range ids {
		_, _ = p.payOnce(t.Context(), order{id, 500})
		p.waitForCall()
		b.rest(t, id)
	}
	s.afterCharge = nil
	return p
}

func (b *testStore) change(t *testing.T, set, id string) {
	t.Helper()
	_, err := b.db.Exec(b.db.Rebind("UPDATE "+cmp.Or(b.table, "idem_records")+" SET "+set+" WHERE id = ?"), []byte(id))
	testenv.Must(t, err)
}

// rest makes an unfinished key look as if its last run had ended an hour ago.
func (b *testStore) rest(t *testing.T, id string) {
	t.Helper()
	const hour = "3600000000" // in µs
	b.change(t, "lease_end = lease_end - "+hour+", ended_at = ended_at - "+hour+", purge_at = purge_at + "+hour, id)
}

const aDay = "generation = generation - 90000000000" // 25 hours in µs

func TestExpiredUnfinishedKeyRunsAgainAfterNotRun(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		s := new(shop)
		p := halfPaid(t, b, s, "o-1")
		b.change(t, aDay, "o-1")
		p.resume(t)
		if n := <-p.notices; n.Kind != idem.NoticeNotResumed || n.Info.Key != "o-1" {
			t.Fatalf("%+v", n)
		}
		if _, err := p.payOnce(t.Context(), order{"o-1", 500}); !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		p.waitForCall()
		testenv.Must(t, p.payments.Resolve(t.Context(), "o-1", idem.NotRun(), idem.WithScope("pay")))
		testenv.Must(t, <-p.finished)
		if s.orders.Load() != 1 {
			t.Error(s.orders.Load(), "orders")
		}
	})
}

func TestDamagedRecordDoesNotBlockOtherUnfinishedKeys(t *testing.T) {
	t.Parallel()
	b, s := setup(t), new(shop)
	p := halfPaid(t, b, s, "damaged", "whole")
	b.change(t, "token = x'01', "+aDay, "damaged")
	p.resume(t)
	testenv.Must(t, <-p.finished)
	if s.orders.Load() != 1 {
		t.Error(s.orders.Load(), "orders")
	}
}

func TestForgottenKeyIsNotResumed(t *testing.T) {
	t.Parallel()
	b, s := setup(t), new(shop)
	halfPaid(t, b, s, "o-1")
	ended := make(chan error, 1)
	var op *idem.Operation
	op, err := idem.New("payments", b.Store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Minute), idem.WithObserver(idem.Observer{
		Notice: func(ctx context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeResumed { // the function is about to run
				if err := op.Forget(ctx, "o-1", idem.WithScope("pay")); err != nil {
					t.Error(err)
				}
			}
		},
		End: func(_ context.Context, _ idem.Info, err error, _ time.Duration) { ended <- err },
	}))
	testenv.Must(t, err)
	_, err = idem.Wrap(op, "pay", orderID, s.pay, idem.Resumable(), idem.WithInputFingerprint())
	testenv.Must(t, err)
	(&program{payments: op}).resume(t)
	if err := <-ended; !errors.Is(err, idem.ErrStore) || s.charges.Load() != 1 {
		t.Errorf("the resumed call returned %v after %d charges, want ErrStore after one", err, s.charges.Load())
	}
}

func TestInputThatIsTooLargeIsRefusedEveryTime(t *testing.T) {
	t.Parallel()
	b, s := setup(t), new(shop)
	p := newProgram(t, b.Store, s)
	for range 3 {
		if _, err := p.payOnce(t.Context(), order{strings.Repeat("x", 70_000), 500}); !errors.Is(err, idem.ErrConfig) {
			t.Fatalf("got %v, want ErrConfig", err)
		}
	}
	if n := len(p.notices); n != 0 || s.charges.Load() != 0 {
		t.Errorf("got %d notices and %d charges, want none", n, s.charges.Load())
	}
}
