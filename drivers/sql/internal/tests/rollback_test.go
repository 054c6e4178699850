package tests_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func exactlyOnceOn(t *testing.T, d driver.Driver, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	return stores.Operation(t, "payments", d, idem.ExactlyOnce, opts...)
}

// pays returns a function that returns answer, and a counter of its runs.
func pays(answer string) (fn func(context.Context) (string, error), runs *int) {
	runs = new(int)
	return func(context.Context) (string, error) {
		*runs++
		return answer, nil
	}, runs
}

func TestOutcomeOfARolledBackTransactionIsNotReplayed(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		op := exactlyOnceOn(t, b, idem.WithLocalCache(10))
		tx := b.db.MustBegin()
		fn, runs := pays("lost")
		for range 2 {
			v, err := idem.Execute(b.Join(t.Context(), tx), "pay-42", fn, idem.On(op))
			if err != nil || v != "lost" || *runs != 1 {
				t.Fatalf("in the transaction, the call returned %q, %v after %d runs", v, err, *runs)
			}
		}
		testenv.Must(t, tx.Rollback())
		again, _ := pays("paid")
		if v, err := idem.Execute(t.Context(), "pay-42", again, idem.On(op)); err != nil || v != "paid" {
			t.Errorf("after the rollback, the call returned %q, %v; want a new run", v, err)
		}
	})
}

func TestOutcomeOfARolledBackCallOnAnotherTableIsNotReplayed(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		outer, inner := exactlyOnceOn(t, b), exactlyOnceOn(t, anotherTable(t, b), idem.WithLocalCache(10))
		err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			fn, _ := pays("lost")
			for range 2 {
				if _, err := idem.Execute(ctx, "pay-42", fn, idem.On(inner)); err != nil {
					return err
				}
			}
			return errEffect
		}, idem.On(outer))
		if !errors.Is(err, errEffect) {
			t.Fatal(err)
		}
		again, _ := pays("paid")
		if v, err := idem.Execute(t.Context(), "pay-42", again, idem.On(inner)); err != nil || v != "paid" {
			t.Errorf("after the rollback, the call returned %q, %v; want a new run", v, err)
		}
	})
}

// anotherTable returns a store that uses the same pool and another table.
func anotherTable(t *testing.T, b *testStore) *idemsql.Store {
	t.Helper()
	table := b.table + "_other"
	s, err := idemsql.New(t.Context(), b.db, idemsql.WithTable(table), idemsql.WithSweep(0))
	testenv.Must(t, err)
	testenv.Must(t, s.Migrate(t.Context()))
	t.Cleanup(func() {
		b.db.MustExec("DROP TABLE " + table)
		b.db.MustExec("DROP TABLE " + table + "_version")
	})
	return s
}

// asked is a store that signals each call of Transact on a channel.
type asked struct {
	*idemsql.Store

	calls chan struct{}
}

func (a asked) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	a.calls <- struct{}{}
	return a.Store.Transact(ctx, p, fn)
}

func TestCallInATransactionDoesNotWaitForADuplicateOutsideOfIt(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		store := asked{b.Store, make(chan struct{}, 100)}
		op := exactlyOnceOn(t, store)
		tx := b.db.MustBegin()
		ctx := b.Join(t.Context(), tx)
		fn, runs := pays("paid")
		_, err := idem.Execute(ctx, "pay-42", fn, idem.On(op))
		testenv.Must(t, err)
		<-store.calls

		outside := make(chan error)
		go func() {
			v, err := idem.Execute(t.Context(), "pay-42", fn, idem.On(op), idem.WithWait(time.Minute))
			if err == nil && v != "paid" {
				err = errors.New("the duplicate outside of the transaction returned " + v)
			}
			outside <- err
		}()
		<-store.calls
		if v, err := idem.Execute(ctx, "pay-42", fn, idem.On(op)); err != nil || v != "paid" {
			t.Errorf("the duplicate in the transaction returned %q, %v", v, err)
		}
		testenv.Must(t, tx.Commit())
		testenv.Must(t, <-outside)
		if *runs != 1 {
			t.Errorf("%d runs, want 1", *runs)
		}
	})
}

func TestOnlyExactlyOnceFunctionsSeeTheTransaction(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		memory := stores.Memory(t)
		sees := func(ctx context.Context) error {
			if _, ok := idemsql.Tx(ctx); !ok {
				return errors.New("there is no transaction")
			}
			return nil
		}
		inside := func(ctx context.Context) error {
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
				op := stores.Operation(t, "mails", memory, g, idem.WithKeySpace(g.String()))
				testenv.Must(t, idem.Do(ctx, "mail-42", func(ctx context.Context) error {
					if sees(ctx) == nil {
						t.Errorf("an %v function sees the transaction", g)
					}
					_, err := idem.Step(ctx, "send", func(ctx context.Context) (bool, error) { return sees(ctx) == nil, nil })
					return err
				}, idem.On(op)))
			}
			_, err := idem.Step(ctx, "pay", func(ctx context.Context) (bool, error) { return true, sees(ctx) })
			return errors.Join(err, sees(ctx))
		}
		testenv.Must(t, idem.Do(t.Context(), "pay-42", inside, idem.On(exactlyOnceOn(t, b))))
	})
}

func TestAtLeastOnceCallInsideATransactionIsNotRolledBack(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		memory := stores.Memory(t)
		mails, err := idem.New("mails", memory, idem.AtLeastOnce)
		testenv.Must(t, err)
		op := exactlyOnceOn(t, b)
		fn, runs := pays("paid")
		err = idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			err := idem.Do(ctx, "mail-42", func(ctx context.Context) error {
				_, err := idem.Execute(ctx, "pay-42", fn, idem.On(op))
				return err
			}, idem.On(mails))
			if b.Capabilities().SingleWriter {
				if !errors.Is(err, idem.ErrConfig) {
					t.Errorf("a call that would wait for the outer transaction returned %v, want ErrConfig", err)
				}
				return errEffect
			}
			testenv.Must(t, err)
			return errEffect
		}, idem.On(op))
		if !errors.Is(err, errEffect) {
			t.Fatal(err)
		}
		if b.Capabilities().SingleWriter {
			return
		}
		if _, err := idem.Execute(t.Context(), "pay-42", fn, idem.On(op)); err != nil || *runs != 1 {
			t.Errorf("the call returned %v after %d runs: the payment was rolled back, but the AtLeastOnce call succeeded", err, *runs)
		}
	})
}
