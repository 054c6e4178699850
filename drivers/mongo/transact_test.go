package idemmongo_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemqueue"
)

var errDeclined = errors.New("declined")

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

func wantText(t *testing.T, got error, want string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), want) {
		t.Errorf("got the error %v, want one that contains %q", got, want)
	}
}

func TestFunctionWithALeaseKeepsItsEffectWhenTheTransactionAroundItFails(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		memory, err := idemmemory.New()
		testenv.Must(t, err)
		inMemory := on(t, "memory", memory, idem.AtLeastOnce)

		wantError(t, call(t.Context(), "outer", func(ctx context.Context) error {
			testenv.Must(t, call(ctx, "1", a.write("1"), a.leased))
			testenv.Must(t, call(ctx, "2", a.write("2"), inMemory))
			return errors.Join(a.write("outer")(ctx), errDeclined)
		}, a.exactly), errDeclined)

		ctx, session := a.begin()
		testenv.Must(t, call(ctx, "3", a.write("3"), a.leased))
		testenv.Must(t, call(a.store.FindTransaction(ctx), "4", a.write("4"), inMemory))
		testenv.Must(t, session.AbortTransaction(ctx))

		a.wantEffects("1", "2", "3", "4")
	})
}

func TestCallJoinsTheTransactionOfTheApplication(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		ctx, session := a.begin()
		testenv.Must(t, call(ctx, "key", a.write("aborted"), a.exactly))
		testenv.Must(t, session.AbortTransaction(ctx))

		ctx, session = a.begin()
		testenv.Must(t, call(ctx, "key", a.write("committed"), a.exactly))
		testenv.Must(t, call(ctx, "key", a.write("duplicate"), a.exactly))
		a.wantEffects()
		testenv.Must(t, session.CommitTransaction(ctx))

		testenv.Must(t, call(ctx, "key", a.write("duplicate"), a.exactly))
		a.wantEffects("committed")
	})
}

func TestApplicationCannotCommitAfterAJoinedCallHasFailed(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		for name, fail := range map[string]func(cancel func()) error{
			"error":        func(func()) error { return errDeclined },
			"panic":        func(func()) error { panic(errDeclined) },
			"cancellation": func(cancel func()) error { cancel(); return context.Canceled },
		} {
			ctx, session := a.begin()
			testenv.Must(t, a.write("before")(ctx))
			func() {
				defer func() { _ = recover() }()
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				_ = call(ctx, name, func(ctx context.Context) error { return errors.Join(a.write("half")(ctx), fail(cancel)) }, a.exactly)
			}()

			_ = a.write("after")(ctx)
			if session.CommitTransaction(ctx) == nil {
				t.Errorf("%s: the commit has succeeded, want an error", name)
			}
			testenv.Must(t, call(t.Context(), name, a.write(name), a.exactly))
		}
		a.wantEffects("cancellation", "error", "panic")
	})
}

func TestWithTransactionRepeatsACallWhoseKeyWasHeld(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		holding, holder := a.begin()
		testenv.Must(t, call(holding, "key", a.write("first"), a.exactly))

		session, err := a.db.Client().StartSession()
		testenv.Must(t, err)
		defer session.EndSession(t.Context())
		_, err = session.WithTransaction(t.Context(), func(ctx context.Context) (any, error) {
			err := call(ctx, "key", a.write("second"), a.exactly)
			if holder.TransactionRunning() {
				wantError(t, err, driver.ErrConflict)
				testenv.Must(t, holder.CommitTransaction(holding))
			}
			return nil, err
		})
		testenv.Must(t, err)
		a.wantEffects("first")
	})
}

func TestConcurrentCallsTakeTurnsInATransaction(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	together := func(ctx context.Context, keys ...string) error {
		errs := make([]error, len(keys))
		var calls sync.WaitGroup
		for i, key := range keys {
			calls.Go(func() { errs[i] = call(ctx, key, a.write(key), a.exactly) })
		}
		calls.Wait()
		return errors.Join(errs...)
	}

	testenv.Must(t, call(t.Context(), "outer", func(ctx context.Context) error { return together(ctx, "1", "2", "2", "3") }, a.exactly))

	ctx, session := a.begin()
	testenv.Must(t, a.write("4")(ctx))
	testenv.Must(t, together(ctx, "5", "5", "6"))
	testenv.Must(t, session.CommitTransaction(ctx))
	a.wantEffects("1", "2", "3", "4", "5", "6")
}

func TestIgnoredErrorDoesNotRunTheFunctionAgain(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		for i := range 12 { // the record is on the shard of the effects, or on the other one
			runs := 0
			err := call(t.Context(), fmt.Sprint("key", i), func(ctx context.Context) error {
				runs++
				_, _ = a.effects.InsertMany(ctx, []bson.M{{"_id": 1}, {"_id": 1}})
				if i%2 == 0 {
					return a.write("next")(ctx)
				}
				return nil
			}, a.exactly)

			wantText(t, err, "aborted")
			if runs != 1 {
				t.Errorf("the function ran %d times, want once: %v", runs, err)
			}
		}
		a.wantEffects()
	})
}

func TestConsumerDoesNotTakeAnIgnoredErrorForAnOutage(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	op, err := idem.New("messages", a.store, idem.ExactlyOnce)
	testenv.Must(t, err)

	runs := 0
	handle, err := idemqueue.Handler(op, "book", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) error {
		runs++
		if runs < 3 {
			_, _ = a.effects.InsertMany(ctx, []bson.M{{"_id": 1}, {"_id": 1}})
		}
		return nil
	})
	testenv.Must(t, err)

	if got := handle(t.Context(), "message"); got.Action != idemqueue.Retry || runs != 1 {
		t.Errorf("got %v after %d runs, want Retry after one", got, runs)
	}
}

func TestMissingCollectionOnShardsIsAMistakeOfTheProgram(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it needs shards")
	a := newApp(t, at(t, testenv.MongoSharded))

	for i := range 64 { // until the record is not on the shard of the new collection
		a.effects = a.db.Collection(fmt.Sprint("new", i))
		if err := call(t.Context(), fmt.Sprint("key", i), a.write("effect"), a.exactly); err != nil {
			wantError(t, err, idem.ErrConfig)
			wantText(t, err, "CreateCollection")
			a.wantEffects()
			return
		}
	}
	t.Error("all calls have succeeded, want one that the server refuses")
}

func TestConflictThatUsesUpTheRunsCanBeRetried(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	runs := 0
	insert := func(ctx context.Context) error {
		runs++
		_, err := a.effects.InsertOne(ctx, bson.M{"_id": 1, "name": "hot"})
		return err
	}
	holding, holder := a.begin()
	testenv.Must(t, insert(holding))

	runs = 0
	err := call(t.Context(), "key", insert, a.exactly)
	wantError(t, err, idem.ErrStore)
	var failure *idem.Error
	if !errors.As(err, &failure) || !failure.Retryable() || runs < 2 {
		t.Errorf("got %v after %d runs, want a retryable error after several", err, runs)
	}

	testenv.Must(t, holder.AbortTransaction(holding))
	testenv.Must(t, call(t.Context(), "key", insert, a.exactly))
	a.wantEffects("hot")
}

func TestFunctionThatEndsItsTransactionHasAtMostOneEffect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end     func(*mongo.Session, context.Context) error
		returns error
		want    error
		effects []string
	}{
		"commit":          {(*mongo.Session).CommitTransaction, nil, nil, []string{"before"}},
		"commit and fail": {(*mongo.Session).CommitTransaction, errDeclined, idem.ErrOutcomeUnknown, []string{"before"}},
		"abort":           {(*mongo.Session).AbortTransaction, nil, idem.ErrConfig, nil},
		"abort and fail":  {(*mongo.Session).AbortTransaction, errDeclined, errDeclined, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newApp(t, at(t, testenv.Mongo))
			for range 2 {
				wantError(t, call(t.Context(), "key", func(ctx context.Context) error {
					testenv.Must(t, a.write("before")(ctx))
					testenv.Must(t, c.end(mongo.SessionFromContext(ctx), ctx))
					wantError(t, a.write("after")(ctx), mongo.ErrWrongClient)
					return c.returns
				}, a.exactly), c.want)
			}
			a.wantEffects(c.effects...)
		})
	}
}

func TestContextOfAFunctionCannotWriteAfterItHasReturned(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	kept := make(chan context.Context, 1)
	testenv.Must(t, call(t.Context(), "key", func(ctx context.Context) error {
		kept <- context.WithoutCancel(ctx)
		return a.write("in time")(ctx)
	}, a.exactly))

	ctx := <-kept
	wantError(t, a.write("late")(ctx), mongo.ErrWrongClient)
	wantError(t, call(ctx, "late", a.write("late"), a.exactly), idem.ErrConfig)
	testenv.Must(t, call(ctx, "leased", a.write("leased"), a.leased))
	a.wantEffects("in time", "leased")
}

func TestEndedCallLeavesTheNextUserOfItsSessionAlone(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	kept := make(chan context.Context, 1)
	testenv.Must(t, call(t.Context(), "late", func(ctx context.Context) error {
		kept <- context.WithoutCancel(ctx)
		return a.write("1")(ctx)
	}, a.exactly))

	late := <-kept
	wantError(t, a.write("late")(late), mongo.ErrWrongClient)
	other, session := a.begin() // the client reuses the session that has ended last
	testenv.Must(t, a.write("2")(other))
	wantError(t, a.write("late")(late), mongo.ErrWrongClient)
	wantError(t, session.CommitTransaction(other), nil)

	wantError(t, call(t.Context(), "ends", func(ctx context.Context) error {
		mongo.SessionFromContext(ctx).EndSession(ctx)
		other, next := a.begin()
		session = next
		return a.write("3")(other)
	}, a.exactly), idem.ErrConfig)
	wantError(t, session.CommitTransaction(t.Context()), nil)
	a.wantEffects("1", "2", "3")
}

func TestTimeoutInAJoinedFunctionEndsOnlyTheTransaction(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	ctx, _ := a.begin()
	got := a.sentBy(func() {
		wantError(t, call(ctx, "key", func(context.Context) error { return context.DeadlineExceeded }, a.exactly), context.DeadlineExceeded)
	})
	if want := []string{"findAndModify", "abortTransaction"}; !slices.Equal(got, want) {
		t.Errorf("the call sent %q, want %q", got, want)
	}
}

func TestOnlyExactlyOnceFunctionsGetTheDatabase(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	testenv.Must(t, call(t.Context(), "key", func(ctx context.Context) error {
		if got, _ := idemmongo.Database(ctx); got != a.db {
			t.Errorf("got the database %p, want %p", got, a.db)
		}
		return call(ctx, "key", func(ctx context.Context) error {
			if _, ok := idemmongo.Database(ctx); ok {
				t.Error("an AtLeastOnce function got the database, want none")
			}
			return nil
		}, a.leased)
	}, a.exactly))
}

func TestTransactionIsUsedOnlyIfItsContextReachesTheClient(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	testenv.Must(t, call(t.Context(), "key", func(ctx context.Context) error {
		tx := ctx.Value(driver.TransactionKey{}).(driver.WatchedTransaction)
		testenv.Must(t, a.write("outside")(t.Context()))
		before := tx.Used()
		testenv.Must(t, a.write("inside")(ctx))
		if before || !tx.Used() {
			t.Errorf("Used returned %v and then %v, want false and then true", before, tx.Used())
		}
		return nil
	}, a.exactly))
}
