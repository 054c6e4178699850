package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// watched returns an ExactlyOnce operation, and the number of its notices about transactions.
func watched(t *testing.T, b *testStore) (op *idem.Operation, reports *int) {
	t.Helper()
	reports = new(int)
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeTransaction {
			*reports++
		}
	}}
	return exactlyOnceOn(t, b.Store, idem.WithObserver(observer), idem.WithLogger(slog.New(slog.DiscardHandler))), reports
}

// watchedForEmptyTransactions returns an ExactlyOnce operation that must send no notice about
// transactions, and a function that counts its warnings about an empty transaction.
func watchedForEmptyTransactions(t *testing.T, b *testStore) (op *idem.Operation, warnings func() int) {
	t.Helper()
	var log testenv.Log
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeTransaction {
			t.Errorf("got the notice %q, want only a warning", n.Err)
		}
	}}
	op = exactlyOnceOn(t, b.Store, idem.WithObserver(observer), idem.WithLogger(log.Logger()))
	return op, func() int { return len(log.Lines("level=WARN", "idem: empty transaction")) }
}

func TestOnlySuccessWithoutTheTransactionIsReportedAndOnlyOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	op, reports := watched(t, b)
	idle := func(context.Context) error { return nil }
	nested := func(key string, fn func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error { return idem.Do(ctx, key, fn, idem.On(op)) }
	}

	testenv.Must(t, nested("uses", effect("x"))(t.Context()))
	testenv.Must(t, nested("delegates", nested("inner", effect("y")))(t.Context()))
	_ = nested("fails", func(context.Context) error { return errEffect })(t.Context())
	tx := b.db.MustBegin()
	testenv.Must(t, nested("joins", idle)(b.Join(t.Context(), tx)))
	testenv.Must(t, tx.Commit())
	if *reports != 0 {
		t.Fatalf("got %d reports of correct functions, want 0", *reports)
	}

	testenv.Must(t, nested("first", idle)(t.Context()))
	testenv.Must(t, nested("second", idle)(t.Context()))
	if *reports != 1 {
		t.Errorf("got %d reports, want 1", *reports)
	}
}

func TestFunctionThatEndsItsTransactionIsTold(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.openWithOneConn(t, s.open(t))
		op, reports := watched(t, b)
		call := func(ctx context.Context, key string, end func(*sqlx.Tx) error, result error) error {
			return idem.Do(ctx, key, func(ctx context.Context) error {
				tx, _ := idemsql.Tx(ctx)
				return errors.Join(b.write(key)(ctx), end(tx), result)
			}, idem.On(op))
		}

		if err := call(t.Context(), "succeeds", (*sqlx.Tx).Commit, nil); err != nil || *reports != 1 {
			t.Errorf("after a success, got %v and %d reports, want nil and 1", err, *reports)
		}

		if err := call(t.Context(), "undone", (*sqlx.Tx).Rollback, errEffect); !errors.Is(err, errEffect) || errors.Is(err, driver.ErrCommitted) {
			t.Errorf("after a rollback, got %v, want %v", err, errEffect)
		}

		for key, err := range map[string]error{
			"fails":  call(t.Context(), "fails", (*sqlx.Tx).Commit, errEffect),
			"joined": call(b.Join(t.Context(), b.db.MustBegin()), "joined", (*sqlx.Tx).Commit, nil),
		} {
			retry := idem.Do(t.Context(), key, b.write(key), idem.On(op))
			if !errors.Is(err, driver.ErrCommitted) || !errors.Is(retry, idem.ErrOutcomeUnknown) {
				t.Errorf("%s: got %v, then %v; want ErrCommitted, then ErrOutcomeUnknown", key, err, retry)
			}
		}
	})
}

func TestFunctionThatAsksForItsTransactionAndWritesNothingIsLoggedOnce(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.openWithOneConn(t, s.open(t))
		op, warnings := watchedForEmptyTransactions(t, b)
		onlyReads := func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			return tx.GetContext(ctx, new(int), "SELECT 1")
		}

		testenv.Must(t, idem.Do(t.Context(), "writes", b.write("x"), idem.On(op)))
		if warnings() != 0 {
			t.Fatalf("got %d warnings of a function that writes, want 0", warnings())
		}
		testenv.Must(t, idem.Do(t.Context(), "first", onlyReads, idem.On(op)))
		testenv.Must(t, idem.Do(t.Context(), "second", onlyReads, idem.On(op)))
		want := 1
		if b.db.DriverName() == "mysql" { // it cannot tell without another round trip
			want = 0
		}
		if warnings() != want {
			t.Errorf("got %d warnings, want %d", warnings(), want)
		}
	})
}

func TestLaterDoesNotHideThatAFunctionWritesNothing(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		events, err := idem.New("events", b.Store, idem.AtLeastOnce)
		testenv.Must(t, err)
		announce, err := idem.Later(events, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
		testenv.Must(t, err)

		asks := func(ctx context.Context) error { _, _ = idemsql.Tx(ctx); return nil }
		for key, row := range map[string]struct {
			fn       func(context.Context) error
			reported bool
		}{
			"writes":     {b.write("x"), false},
			"never asks": {func(context.Context) error { return nil }, true},
			"only asks":  {asks, b.db.DriverName() != "mysql"},
		} {
			op, warnings := watchedForEmptyTransactions(t, b)
			var kept context.Context
			testenv.Must(t, idem.Do(t.Context(), key, func(ctx context.Context) error {
				kept = context.WithoutCancel(ctx) //nolint:fatcontext // as a goroutine of the function would
				return errors.Join(row.fn(ctx), announce(ctx, key))
			}, idem.On(op)))

			if warnings() > 0 != row.reported {
				t.Errorf("%s: got %d warnings", key, warnings())
			}
			if err := announce(kept, "late"); !errors.Is(err, idem.ErrConfig) {
				t.Errorf("%s: after the end of the transaction, got %v, want ErrConfig", key, err)
			}
		}
		testenv.Must(t, events.Drain(t.Context()))
	})
}
