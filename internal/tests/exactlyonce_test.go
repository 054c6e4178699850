package tests_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// ledger is a SQLite store with a table in which functions record their effects. Hooks can make
// transactions fail.
type ledger struct {
	*idemsql.Store

	db *sqlx.DB

	mu    sync.Mutex
	hooks []transactHook // a queue: each transaction uses the next hook
	calls int
}

// transactHook intercepts a transaction. Calling do sends it to the store.
type transactHook func(do func() (driver.TransactResult, error)) (driver.TransactResult, error)

func newLedger(t *testing.T) *ledger {
	t.Helper()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "ledger.db")))
	t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	db.MustExec("CREATE TABLE effects (id TEXT NOT NULL)")
	return &ledger{Store: store, db: db}
}

func (l *ledger) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	l.mu.Lock()
	l.calls++
	var h transactHook
	if len(l.hooks) > 0 {
		h, l.hooks = l.hooks[0], l.hooks[1:]
	}
	l.mu.Unlock()
	do := func() (driver.TransactResult, error) { return l.Store.Transact(ctx, p, fn) }
	if h == nil {
		return do()
	}
	return h(do)
}

// book is a function that writes one row to the table of effects.
func book(ctx context.Context) (receipt, error) {
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return receipt{}, errors.New("no transaction")
	}
	a, _ := idem.FromContext(ctx)
	_, err := tx.ExecContext(ctx, "INSERT INTO effects (id) VALUES (?)", a.Key())
	return receipt{Amount: 500}, err
}

func (l *ledger) effects(t *testing.T, key string) (n int) {
	t.Helper()
	testenv.Must(t, l.db.Get(&n, "SELECT count(*) FROM effects WHERE id = ?", key))
	return n
}

func (l *ledger) wantOnce(t *testing.T, op *idem.Operation) {
	t.Helper()
	got, err := idem.ExecuteResult(t.Context(), "pay-42", book, idem.On(op))
	if err != nil || !got.Replayed || got.Value.Amount != 500 {
		t.Fatalf("the duplicate gets %+v, %v", got, err)
	}
	if n := l.effects(t, "pay-42"); n != 1 {
		t.Fatalf("%d effects", n)
	}
}

func TestExactlyOnceCommitsTheEffectAndTheOutcomeTogether(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce)
	_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
		_, _ = book(ctx)
		return receipt{}, errDeclined
	}, idem.On(op))
	if err != errDeclined || l.effects(t, "pay-42") != 0 { //nolint:errorlint // unchanged
		t.Fatalf("%v, %d effects after a failure", err, l.effects(t, "pay-42"))
	}
	first, err := idem.ExecuteResult(t.Context(), "pay-42", book, idem.On(op))
	if err != nil || !first.Recorded || first.Replayed || first.CompletedAt.IsZero() || first.Attempt != 1 {
		t.Fatalf("%+v, %v", first, err)
	}
	l.wantOnce(t, op)
}

func TestEffectHappensOnceAlthoughTheReplyToTheCommitIsLost(t *testing.T) {
	t.Parallel()
	for name, hooks := range map[string][]transactHook{
		"at once":         {committed},
		"after an outage": {committed, gone, gone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLedger(t)
			l.hooks = hooks
			op := operationOn(t, l, idem.ExactlyOnce)
			res, err := idem.ExecuteResult(t.Context(), "pay-42", book, idem.On(op))
			if err != nil || !res.Recorded || res.Value.Amount != 500 {
				t.Fatalf("%+v, %v", res, err)
			}
			l.wantOnce(t, op)
		})
	}
}

// committed commits the transaction and loses the reply.
func committed(do func() (driver.TransactResult, error)) (driver.TransactResult, error) {
	res, _ := do()
	return res, fmt.Errorf("%w: connection reset", driver.ErrUnknown)
}

// gone returns an error without sending the transaction.
func gone(func() (driver.TransactResult, error)) (driver.TransactResult, error) {
	return driver.TransactResult{}, spy.ErrCut
}

func TestFunctionRunsAgainAfterADeadlock(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce)
	runs := 0
	got, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
		if runs++; runs < 3 {
			_, _ = book(ctx)
			return receipt{}, fmt.Errorf("deadlock: %w", driver.ErrConflict) // the error that a driver returns for a statement of the function
		}
		return book(ctx)
	}, idem.On(op))
	if err != nil || got.Amount != 500 || runs != 3 {
		t.Fatalf("%v, %v, %d runs", got, err, runs)
	}
	l.wantOnce(t, op)
}

func TestPanicReachesTheCallerOnlyAfterTheRollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, began := newLedger(t), time.Now()
		l.hooks = []transactHook{func(do func() (driver.TransactResult, error)) (driver.TransactResult, error) {
			defer time.Sleep(time.Second)
			return do()
		}}
		defer func() {
			if p, took := recover(), time.Since(began); p != "bug" || took < time.Second {
				t.Errorf("recovered %v after %v, want the panic after a rollback of 1s", p, took)
			}
		}()
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { panic("bug") }, idem.On(operationOn(t, l, idem.ExactlyOnce)))
	})
}

func TestTransactionThatIsTooLargeEvenWithoutItsResultRunsOnlyTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &outgrown{Store: stores.Memory(t), again: true}
		wantError(t, idem.Do(t.Context(), "pay-42", nothing, idem.On(operationOn(t, store, idem.ExactlyOnce))), idem.ErrStore)
		if store.runs != 2 {
			t.Errorf("got %d runs, want 2", store.runs)
		}
	})
}

func TestResultThatIsTooLargeInTheLastRunEndsTheCall(t *testing.T) {
	t.Parallel()
	const maxRuns = 10
	synctest.Test(t, func(t *testing.T) {
		store := &outgrown{Store: stores.Memory(t), again: true, conflicts: maxRuns - 1}
		err := idem.Do(t.Context(), "pay-42", endsWith(nil), idem.On(operationOn(t, store, idem.ExactlyOnce)))
		wantError(t, err, idem.ErrStore)
		if store.runs != maxRuns {
			t.Errorf("got %d runs, want %d", store.runs, maxRuns)
		}
	})
}

// outgrown is a store whose first transactions conflict, and whose later ones are too large.
type outgrown struct {
	undecided

	conflicts int
}

func (o *outgrown) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	res, _ := o.undecided.Transact(ctx, p, fn)
	if o.runs <= o.conflicts {
		return res, driver.ErrConflict
	}
	return res, driver.ErrTooLarge
}

func TestAttemptThatWasRolledBackKeepsItsFence(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce)
	var first *idem.Attempt
	var fence int64
	_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
		if first == nil {
			first, _ = idem.FromContext(ctx)
			fence = first.Fence()
			time.Sleep(time.Millisecond) // a fence contains the time in microseconds
			return receipt{}, driver.ErrConflict
		}
		return book(ctx)
	}, idem.On(op))
	if err != nil || fence == 0 || first.Fence() != fence {
		t.Fatalf("%v: the run has the fence %d, then %d", err, fence, first.Fence())
	}
}

func TestOutcomeIsUnknownIfNobodyKnowsWhetherItWasCommitted(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.hooks = append(l.hooks, committed)
	for range 1000 {
		l.hooks = append(l.hooks, gone)
	}
	op := operationOn(t, l, idem.ExactlyOnce)
	_, err := idem.Execute(t.Context(), "pay-42", book, idem.On(op))
	if e := idemError(t, err, idem.ErrOutcomeUnknown); e.Final || !e.Retryable() {
		t.Fatalf("%+v", e)
	}
	l.hooks = nil
	l.wantOnce(t, op)
}

func TestFunctionDoesNotRunIfTheTransactionCannotBegin(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.hooks = append(l.hooks, gone)
	op, pay := operationOn(t, l, idem.ExactlyOnce), new(charge)
	_, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	if wantError(t, err, idem.ErrStore); !errors.Is(err, spy.ErrCut) || pay.Runs.Load() != 0 {
		t.Fatal(err, pay.Runs.Load())
	}
}

func TestCallThatWouldWaitForItsOwnTransactionIsRefused(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	payments := operationOn(t, l, idem.ExactlyOnce)
	mails, err := idem.New("mails", l, idem.AtLeastOnce)
	testenv.Must(t, err)
	err = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		return idem.Do(ctx, "mail-42", func(context.Context) error { return nil }, idem.On(mails))
	}, idem.On(payments))
	wantError(t, err, idem.ErrConfig)
	// The same is true for a transaction that the caller has begun itself.
	tx := l.db.MustBegin()
	err = idem.Do(l.Join(t.Context(), tx), "mail-43", func(context.Context) error { return nil }, idem.On(mails))
	wantError(t, err, idem.ErrConfig)
	testenv.Must(t, tx.Rollback())
}

func TestNestedExactlyOnceCallJoinsTheOuterTransaction(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	outer := operationOn(t, l, idem.ExactlyOnce)
	inner := stores.Operation(t, "lines", l, idem.ExactlyOnce)
	call := func(fail error) error {
		return idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			res, err := idem.ExecuteResult(ctx, "line-1", book, idem.On(inner))
			if err != nil || res.Recorded {
				t.Errorf("inside: %+v, %v", res, err)
			}
			return fail
		}, idem.On(outer))
	}
	if err := call(errDeclined); !errors.Is(err, errDeclined) || l.effects(t, "line-1") != 0 {
		t.Fatalf("%v, %d effects, although the outer transaction was rolled back", err, l.effects(t, "line-1"))
	}
	if err := call(nil); err != nil || l.effects(t, "line-1") != 1 {
		t.Fatalf("%v, %d effects", err, l.effects(t, "line-1"))
	}
	res, err := idem.ExecuteResult(t.Context(), "line-1", book, idem.On(inner))
	if err != nil || !res.Replayed || l.effects(t, "line-1") != 1 {
		t.Fatalf("%+v, %v", res, err)
	}
}

func TestExactlyOnceCallJoinsTheTransactionOfTheCaller(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce)
	for _, commit := range []bool{false, true} {
		tx := l.db.MustBegin()
		res, err := idem.ExecuteResult(l.Join(t.Context(), tx), "pay-42", book, idem.On(op))
		if err != nil || res.Recorded || res.Replayed {
			t.Fatalf("%+v, %v", res, err)
		}
		end := tx.Rollback
		if commit {
			end = tx.Commit
		}
		testenv.Must(t, end())
	}
	l.wantOnce(t, op)
}

func TestDoNotRecordAndNoEffectAreRefusedUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	op := operationOn(t, newLedger(t), idem.ExactlyOnce)
	err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		a, _ := idem.FromContext(ctx)
		wantError(t, a.NoEffect(), idem.ErrConfig)
		return a.DoNotRecord()
	}, idem.On(op))
	wantError(t, err, idem.ErrConfig)
}

func TestWaitingCallGetsTheResultOfATransaction(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op, other := operationOn(t, l, idem.ExactlyOnce), operationOn(t, l, idem.ExactlyOnce)
	entered, leave := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
			close(entered)
			<-leave
			return book(ctx)
		}, idem.On(op))
		if err != nil {
			t.Error(err)
		}
	})
	<-entered
	for _, op := range []*idem.Operation{op, other} { // the first one gets the answer from this process, the second one from the store
		_, err := idem.Execute(t.Context(), "pay-42", book, idem.On(op))
		if e := idemError(t, err, idem.ErrInProgress); e.RetryAfter <= 0 {
			t.Errorf("%+v", e)
		}
		wg.Go(func() {
			res, err := idem.ExecuteResult(t.Context(), "pay-42", book, idem.On(op), idem.WithWait(time.Minute))
			if err != nil || !res.Replayed {
				t.Errorf("%+v, %v", res, err)
			}
		})
	}
	close(leave)
	wg.Wait()
	l.wantOnce(t, op)
}

func TestResultOfATransactionThatWasRolledBackIsNotReturned(t *testing.T) {
	t.Parallel()
	busy := func(do func() (driver.TransactResult, error)) (driver.TransactResult, error) {
		_, _ = do()
		return driver.TransactResult{}, driver.ErrBusy
	}
	taken := func(func() (driver.TransactResult, error)) (driver.TransactResult, error) {
		return driver.TransactResult{Claim: driver.ClaimResult{Decision: driver.DecisionInFlight}}, nil
	}
	ran := func(context.Context) (receipt, error) { return receipt{Amount: 500}, nil }
	for reason, hooks := range map[error][]transactHook{
		idem.ErrStore:      {busy, gone},
		idem.ErrInProgress: {busy, taken},
	} {
		l := newLedger(t)
		l.hooks = hooks
		got, err := idem.Execute(t.Context(), "pay-42", ran, idem.On(operationOn(t, l, idem.ExactlyOnce)))
		if wantError(t, err, reason); got != (receipt{}) {
			t.Errorf("%v, and the value %+v", err, got)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		u := &undecided{Store: stores.Memory(t)}
		got, err := idem.Execute(t.Context(), "pay-42", ran, idem.On(operationOn(t, u, idem.ExactlyOnce)))
		if wantError(t, err, idem.ErrOutcomeUnknown); got != (receipt{}) || len(u.asked) < 3 || u.runs != 1 {
			t.Errorf("%v, and the value %+v, asked %d times, %d runs", err, got, len(u.asked), u.runs)
		}
		for _, ctx := range u.asked[1:] {
			if ctx.Err() == nil {
				t.Error("the context of a claim was not cancelled")
			}
		}
	})
}

func TestCallEndsAlthoughAllCommitsAreLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := &undecided{Store: stores.Memory(t), again: true}
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(operationOn(t, u, idem.ExactlyOnce)))
		if wantError(t, err, idem.ErrStore); u.runs > 20 {
			t.Error(u.runs, "runs")
		}
	})
}

// undecided is a store that loses the reply to every commit. Transact calls fn only the first time,
// or every time if the field again is set.
type undecided struct {
	*idemmemory.Store

	again bool
	runs  int
	asked []context.Context
}

func (u *undecided) Capabilities() driver.Capabilities {
	caps := u.Store.Capabilities()
	caps.Guarantees |= driver.GuaranteeSet(driver.ExactlyOnce)
	return caps
}

func (u *undecided) Transact(ctx context.Context, _ driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	u.asked = append(u.asked, ctx)
	if u.runs == 0 || u.again {
		u.runs++
		if _, err := fn(ctx, driver.ClaimResult{Decision: driver.DecisionClaimed, Fence: 1, Attempt: 1}); err != nil {
			return driver.TransactResult{}, err
		}
	}
	return driver.TransactResult{}, driver.ErrUnknown
}

func TestConflictInEveryRunIsARetryableError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &outgrown{Store: stores.Memory(t), again: true, conflicts: 1000}
		errDeadlock := errors.New("deadlock")

		err := idem.Do(t.Context(), "pay-42", endsWith(errDeadlock), idem.On(operationOn(t, store, idem.ExactlyOnce)))
		if e := idemError(t, err, idem.ErrStore); !e.Retryable() || !errors.Is(err, errDeadlock) {
			t.Errorf("got %v, want a retryable error that wraps %v", err, errDeadlock)
		}
	})
}

// slowJoiner is a store that uses the caller's transaction for a second before fn, and for a second
// after it.
type slowJoiner struct {
	undecided

	returned chan struct{}
}

func (s *slowJoiner) Transact(ctx context.Context, _ driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	defer close(s.returned)
	time.Sleep(time.Second)
	claim := driver.ClaimResult{Decision: driver.DecisionClaimed, Joined: true}
	_, err := fn(ctx, claim)
	time.Sleep(time.Second)
	return driver.TransactResult{Claim: claim}, err
}

func TestCancelledCallDoesNotReturnWhileItUsesTheTransactionOfItsCaller(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			store := &slowJoiner{Store: stores.Memory(t), returned: make(chan struct{})}
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), driver.TransactionKey{}, store), timeout)
			defer cancel()

			_ = idem.Do(ctx, "pay-42", endsWith(errDeclined), idem.On(operationOn(t, store, idem.ExactlyOnce)))
			returned := time.Now()
			<-store.returned
			if got := time.Since(returned); got != 0 {
				t.Errorf("with a timeout of %v, the driver went on for %v after the call, want 0", timeout, got)
			}
		})
	}
}

func TestHalfCommittedTransactionIsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.hooks = []transactHook{committed, func(func() (driver.TransactResult, error)) (driver.TransactResult, error) {
		return driver.TransactResult{Claim: driver.ClaimResult{Decision: driver.DecisionUncertain, Own: true, Fence: 1, Attempt: 1}}, nil
	}}
	res, err := idem.ExecuteResult(t.Context(), "pay-42", book, idem.On(operationOn(t, l, idem.ExactlyOnce)))
	if !errors.Is(err, idem.ErrOutcomeUnknown) {
		t.Errorf("%+v, %v", res, err)
	}
}

// rolledBack is a store that rolls back the first transaction and loses the reply to its COMMIT.
type rolledBack struct {
	*ledger

	once sync.Once
}

func (r *rolledBack) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	first := false
	r.once.Do(func() { first = true })
	if !first {
		return r.ledger.Transact(ctx, p, fn)
	}
	_, err = r.ledger.Transact(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		_, err := fn(ctx, c)
		return driver.CompleteParams{}, errors.Join(spy.ErrCut, err)
	})
	return res, fmt.Errorf("%w: %w", driver.ErrUnknown, err)
}

func TestRepeatedTransactionHasTheDeadlineOfTheCaller(t *testing.T) {
	t.Parallel()
	runs := 0
	_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
		if _, limited := ctx.Deadline(); limited {
			t.Error("the function has a deadline, although the caller has none")
		}
		runs++
		return book(ctx)
	}, idem.On(operationOn(t, &rolledBack{ledger: newLedger(t)}, idem.ExactlyOnce)))
	if err != nil || runs != 2 {
		t.Errorf("%v after %d runs", err, runs)
	}
}

func TestOutcomeOfATransactionIsCachedAfterTheCommit(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce, idem.WithLocalCache(10))
	for range 5 {
		if got, err := idem.Execute(t.Context(), "pay-42", book, idem.On(op)); err != nil || got.Amount != 500 {
			t.Fatal(got, err)
		}
	}
	if l.calls != 1 || l.effects(t, "pay-42") != 1 {
		t.Fatalf("%d transactions, %d effects", l.calls, l.effects(t, "pay-42"))
	}
}
