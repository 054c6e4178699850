package tests_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// bookkeeper is an ExactlyOnce operation that follows the clock of package synctest, and counts its
// commits.
type bookkeeper struct {
	inMemoryTransactions

	op      *idem.Operation
	commits int

	down   bool               // it refuses transactions
	leaves context.CancelFunc // if it is set, the caller leaves during the next commit
}

func newBookkeeper(t *testing.T) *bookkeeper {
	t.Helper()
	l := &bookkeeper{inMemoryTransactions: inMemoryTransactions{spy.New(t)}}
	l.op = stores.Operation(t, "ledger", l, idem.ExactlyOnce)
	return l
}

func (l *bookkeeper) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if l.down || ctx.Err() != nil {
		return driver.TransactResult{}, driver.ErrBusy
	}
	res, err := l.inMemoryTransactions.Transact(ctx, p, fn)
	if err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}

	l.commits++
	if l.leaves == nil {
		return res, nil
	}
	l.leaves()
	l.leaves = nil
	l.down = true
	return driver.TransactResult{}, driver.ErrUnknown
}

func (l *bookkeeper) book(ctx context.Context) error {
	_, err := idem.StepOn(ctx, l.op, "book", func(context.Context) (int, error) { return 1, nil })
	return err
}

// interrupt makes a call whose client leaves during the commit of the booking.
func (l *bookkeeper) interrupt(t *testing.T, call func(context.Context) error) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	l.leaves = leave
	wantError(t, call(ctx), idem.ErrOutcomeUnknown)
	synctest.Wait()
	l.down = false
}

func (l *bookkeeper) want(t *testing.T, err, wantErr error, commits int) {
	t.Helper()
	if !errors.Is(err, wantErr) || l.commits != commits {
		t.Errorf("got %v and %d commits, want %v and %d", err, l.commits, wantErr, commits)
	}
}

// resumable returns a call of a resumable function, whose key can run for ever.
func resumable(t *testing.T, op *idem.Operation, fn func(context.Context) error) func(context.Context) error {
	t.Helper()
	wrapped, err := idem.Wrap(op, "pay out", idem.KeyOf(func(key string) string { return key }),
		func(ctx context.Context, _ string) (bool, error) { return true, fn(ctx) }, idem.Resumable())
	testenv.Must(t, err)
	return func(ctx context.Context) error { return testenv.ErrorOf(wrapped(ctx, "k")) }
}

// thenBook returns a function that finishes a step, and then books unless *fails is true.
func (l *bookkeeper) thenBook(fails *bool) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := new(stepLog).step(ctx, "pay", nil); err != nil || *fails {
			return errors.Join(err, context.DeadlineExceeded)
		}
		return l.book(ctx)
	}
}

func TestStepThatNeverBeganBooksHoweverOldItsKeyIs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, fails := newBookkeeper(t), true
		payOut := resumable(t, memoryOperation(t, idem.AtLeastOnce), l.thenBook(&fails))
		_ = payOut(t.Context())

		time.Sleep(10 * week)
		fails = false
		l.want(t, payOut(t.Context()), nil, 1)
	})
}

func TestStepThatWasOnlyRolledBackBooksAfterWeeks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newBookkeeper(t)
		payOut := resumable(t, memoryOperation(t, idem.AtLeastOnce), l.thenBook(new(bool)))
		l.down = true
		for range week / time.Hour {
			l.want(t, payOut(t.Context()), idem.ErrStore, 0)
			time.Sleep(time.Hour)
		}

		l.down = false
		l.want(t, payOut(t.Context()), nil, 1)
	})
}

func TestStepThatMayHaveCommittedNeverBooksAgain(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]error{time.Minute: nil, 2 * 24 * time.Hour: nil, 100 * week: idem.ErrOutcomeUnknown} {
		synctest.Test(t, func(t *testing.T) {
			l := newBookkeeper(t)
			payOut := resumable(t, memoryOperation(t, idem.AtLeastOnce), l.book)
			l.interrupt(t, payOut)

			l.down = true // a run that is rolled back does not make the step forget the earlier one
			l.want(t, payOut(t.Context()), idem.ErrStore, 1)
			l.down = false

			time.Sleep(pause)
			l.want(t, payOut(t.Context()), want, 1)
		})
	}
}

func TestCallWhoseClientLeftDuringItsFirstCommitIsResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, op := newBookkeeper(t), memoryOperation(t, idem.AtLeastOnce)
		l.interrupt(t, resumable(t, op, l.book))

		resumeFor(t, op, time.Minute)
		record, _, err := op.Inspect(t.Context(), "k", idem.WithScope("pay out"))
		l.want(t, err, nil, 1)
		if !record.Recorded {
			t.Errorf("the key is %v, want an outcome", record.State)
		}
	})
}

func TestCallWhoseFirstStepWasRolledBackIsNotResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, op := newBookkeeper(t), memoryOperation(t, idem.AtLeastOnce)
		l.down = true
		err := resumable(t, op, l.book)(t.Context())
		l.down = false

		resumeFor(t, op, time.Minute)
		l.want(t, err, idem.ErrStore, 0)
	})
}

func TestBookingBelongsToItsRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, op := newBookkeeper(t), memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(week), idem.WithFingerprintKey(make([]byte, 32)))
		call := func(ctx context.Context, opts ...idem.ExecuteOption) error {
			return idem.Do(ctx, "k", l.book, append(opts, idem.On(op))...)
		}
		l.interrupt(t, func(ctx context.Context) error { return call(ctx, idem.WithFingerprint(500)) })

		time.Sleep(2 * 24 * time.Hour)
		l.want(t, call(t.Context(), idem.WithFingerprint(90_000), allPermanent), idem.ErrMismatch, 1)

		time.Sleep(time.Hour)
		former := idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(500) })
		l.want(t, call(t.Context(), idem.WithFingerprint("500 EUR"), former), nil, 1)
	})
}

func TestFrozenRunDoesNotBookAfterItsBookingHasExpired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, store := newBookkeeper(t), spy.New(t)
		wake := make(chan struct{})
		store.Set(&store.RenewHook, spy.Fails)
		freeze := idem.WithObserver(idem.Observer{Begin: func(context.Context, idem.Info) context.Context { <-wake; return nil }})
		frozenLedger := stores.Operation(t, "ledger", l, idem.ExactlyOnce, freeze)
		frozen := resumable(t, operationOn(t, store, idem.AtLeastOnce), func(ctx context.Context) error {
			return testenv.ErrorOf(idem.StepOn(ctx, frozenLedger, "book", func(context.Context) (int, error) { return 1, nil }))
		})
		go func() { _ = frozen(t.Context()) }()

		time.Sleep(time.Hour)
		err := resumable(t, operationOn(t, store, idem.AtLeastOnce), l.book)(t.Context())
		time.Sleep(week)
		close(wake)
		synctest.Wait()
		l.want(t, err, nil, 1)
	})
}

// earlierRelease stores steps as the releases did that let the record of an interrupted step
// expire.
type earlierRelease struct{ *spy.Driver }

func (s earlierRelease) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.Owner = "worker 3 (step)" // a program may choose any text
	return s.Driver.Claim(ctx, p)
}

func TestStepThatAnEarlierReleaseMayHaveBegunIsRefusedOnlyWhenItIsOld(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		pause   time.Duration
		between bool // another step runs before the booking
		want    error
		commits int
	}{
		"soon":               {pause: 2 * 24 * time.Hour, commits: 1},
		"late":               {pause: week, want: idem.ErrOutcomeUnknown},
		"late, after a step": {pause: week, between: true, commits: 1},
	} {
		t.Log(name)
		synctest.Test(t, func(t *testing.T) {
			l, store, fails := newBookkeeper(t), spy.New(t), true
			_ = resumable(t, operationOn(t, earlierRelease{store}, idem.AtLeastOnce), l.thenBook(&fails))(t.Context())

			time.Sleep(row.pause)
			err := resumable(t, operationOn(t, store, idem.AtLeastOnce), func(ctx context.Context) error {
				testenv.Must(t, new(stepLog).step(ctx, "pay", nil))
				if row.between {
					testenv.Must(t, new(stepLog).step(ctx, "confirm", nil))
				}
				return l.book(ctx)
			})(t.Context())
			l.want(t, err, row.want, row.commits)
		})
	}
}

func TestStepInATransactionBooksOnceForEachRequest(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		store := place.Open(t)
		second, err := idemsql.New(t.Context(), store.DB, idemsql.WithTable(place.Table))
		testenv.Must(t, err)
		orders := operationOn(t, store.Driver, idem.ExactlyOnce)

		for _, of := range []driver.Driver{store.Driver, second} {
			bookings, runs := stores.Operation(t, "bookings", of, idem.ExactlyOnce), 0
			book := func(ctx context.Context) (int, error) {
				return idem.StepOn(ctx, bookings, "book", func(context.Context) (int, error) { runs++; return runs, nil })
			}
			for request := 1; request <= 3; request++ {
				got, err := idem.Execute(t.Context(), "k", func(ctx context.Context) (int, error) {
					_, _ = idem.Step(ctx, "around", func(ctx context.Context) (int, error) { _, _ = book(ctx); return 0, errDeclined })
					return idem.Step(ctx, "around", book)
				}, idem.On(orders))
				if got != request || err != nil {
					t.Fatalf("request %d got the booking %d, %v", request, got, err)
				}
				testenv.Must(t, orders.Forget(t.Context(), "k"))
			}
		}
	})
}

func TestStepInATransactionOfAnotherStoreSurvivesItsRollback(t *testing.T) {
	t.Parallel()
	l, orders := newBookkeeper(t), operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
	l.want(t, twice(t, orders, func(ctx context.Context, _ bool) error { return l.book(ctx) }), nil, 1)
}

func TestStepInATransactionOfTheProgramSurvivesTheRollbackOfItsRun(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.Postgres)
	orders, bookings, runs := operationOn(t, store, idem.ExactlyOnce), stores.Operation(t, "bookings", store, idem.ExactlyOnce), 0
	testenv.Must(t, twice(t, orders, func(ctx context.Context, _ bool) error {
		tx := db.MustBeginTx(ctx, nil)
		_, err := idem.StepOn(store.(*idemsql.Store).Join(ctx, tx), bookings, "book", func(context.Context) (int, error) { runs++; return runs, nil })
		return errors.Join(err, tx.Commit())
	}))
	if runs != 1 {
		t.Errorf("got %d bookings, want one", runs)
	}
}

func TestBookingWithoutProtectionIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, store, hazards := newBookkeeper(t), spy.New(t), 0
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen(), idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeHazard && strings.Contains(n.Err.Error(), "WithFailOpen") {
				hazards++
			}
		}}))
		testenv.Must(t, idem.Do(t.Context(), "protected", l.book, idem.On(op)))
		before := hazards

		store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error { return driver.ErrBusy }}
		testenv.Must(t, idem.Do(t.Context(), "unprotected", l.book, idem.On(op)))
		if before != 0 || hazards != 1 {
			t.Errorf("got %d hazards with protection and %d in all, want 0 and 1", before, hazards)
		}
	})
}

// The first run is rolled back after its provider has got the keys.
func TestKeysThatStepOnPassesOnAreTheSameInEachRunOfATransaction(t *testing.T) {
	t.Parallel()
	store, elsewhere := allstores.Open(t, testenv.SQLite), newBookkeeper(t)
	orders, ledger := stores.Operation(t, "orders", store, idem.ExactlyOnce), stores.Operation(t, "ledger", store, idem.ExactlyOnce)
	passOn := func(ctx context.Context, keys ...string) []string {
		run, _ := idem.FromContext(ctx)
		return append(keys, run.StepKey("charge"), run.DownstreamKey("fee"))
	}

	var runs [][]string
	for _, failure := range []error{spy.ErrCut, nil} {
		err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			keys, err := idem.StepOn(ctx, ledger, "outer", func(ctx context.Context) ([]string, error) {
				keys, err := idem.StepOn(ctx, ledger, "inner", func(ctx context.Context) ([]string, error) { return passOn(ctx), nil })
				return passOn(ctx, keys...), errors.Join(err, elsewhere.book(ctx))
			})
			runs = append(runs, keys)
			return errors.Join(err, failure)
		}, idem.On(orders))
		if !errors.Is(err, failure) {
			t.Fatalf("got %v, want %v", err, failure)
		}
		<-time.After(2 * store.Capabilities().ClockPrecision) // the next run gets another fence
	}

	// Earlier releases send these keys to providers, so they must not change.
	want := []string{
		"490096b8-6bf1-825a-8d82-e982791ba1e8", "9ce6138a-86c6-8e11-80b9-d7434a2e1dd1",
		"b54f18a3-8187-8a9b-be8c-0ea10595be22", "63d84a36-80e6-8776-8dac-9b3cbccb3e91",
	}
	if !slices.Equal(runs[0], want) || !slices.Equal(runs[1], want) {
		t.Errorf("got the keys %q, want %q in both runs", runs, want)
	}
	if elsewhere.commits != 1 {
		t.Errorf("the step on another store has booked %d times, want once", elsewhere.commits)
	}
}
