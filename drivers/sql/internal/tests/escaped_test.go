package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestWriteAfterADeadlockInAJoinedTransactionIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := servers[name].open(t)
			b.db.MustExec("CREATE TABLE " + b.table + "_rows (id VARCHAR(50) PRIMARY KEY)")
			t.Cleanup(func() { b.db.MustExec("DROP TABLE " + b.table + "_rows") })
			checkJoinedRollback(t, b, func(ctx context.Context, tx *sqlx.Tx) error { return deadlock(ctx, servers[name], b, tx) })
		})
	}
}

func TestWriteAfterARollbackOfAJoinedTransactionOnSQLiteIsNotRepeated(t *testing.T) {
	t.Parallel()
	// The store has five seconds to block the key. On a simulated clock, a stalled machine can't
	// use them up.
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		b.table = "ledger"
		b.db.MustExec("CREATE TABLE ledger_effects (id TEXT NOT NULL ON CONFLICT ROLLBACK)")

		checkJoinedRollback(t, b, func(ctx context.Context, tx *sqlx.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO ledger_effects VALUES (NULL)")
			return err
		})
		checkJoinedRollback(t, b, func(ctx context.Context, tx *sqlx.Tx) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return insertForEver(ctx, tx, cancel)
		})
	})
}

func TestErrorAfterAnEscapedWriteSaysWhetherTheKeyCouldNotBeBlocked(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		returns    error
		storeFails bool
	}{
		"the function succeeds":                     {},
		"the function fails":                        {returns: errEffect},
		"the function succeeds and the store fails": {storeFails: true},
		"the function and the store fail":           {returns: errEffect, storeFails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t)
				b.db.MustExec("CREATE TABLE ledger (id TEXT NOT NULL ON CONFLICT ROLLBACK)")
				if row.storeFails {
					b.db.MustExec("CREATE TRIGGER outage BEFORE INSERT ON idem_records WHEN EXISTS (SELECT 1 FROM ledger) " +
						"BEGIN SELECT RAISE(ABORT, 'an outage'); END")
				}
				op := stores.Operation(t, "transfers", b.Store, idem.ExactlyOnce)

				tx := b.db.MustBegin()
				err := idem.Do(b.Join(t.Context(), tx), newID(), func(ctx context.Context) error {
					_, _ = tx.ExecContext(ctx, "INSERT INTO ledger VALUES (NULL)") // rolls the transaction back
					tx.MustExecContext(ctx, "INSERT INTO ledger VALUES ('escaped')")
					return row.returns
				}, idem.On(op))
				_ = tx.Rollback() // SQLite refuses a rollback after its own

				if !errors.Is(err, idem.ErrOutcomeUnknown) || strings.Contains(err.Error(), "could not block the key") != row.storeFails {
					t.Errorf("got %v, want an unknown outcome that mentions the unblocked key: %t", err, row.storeFails)
				}
			})
		})
	}
}

// checkJoinedRollback checks that a key can be retried after rollBack if, and only if, the function
// wrote nothing more.
func checkJoinedRollback(t *testing.T, b *testStore, rollBack func(context.Context, *sqlx.Tx) error) {
	t.Helper()
	op := stores.Operation(t, "transfers", b.Store, idem.ExactlyOnce)
	same := func(err error) error { return err }
	another := func(error) error { return errEffect }

	for name, row := range map[string]struct {
		writes, nested bool
		returns        func(error) error
	}{
		"returns the error":                {returns: same},
		"returns another error":            {returns: another},
		"returns it from a nested call":    {returns: same, nested: true},
		"returns another from there":       {returns: another, nested: true},
		"writes and returns the error":     {writes: true, returns: same},
		"writes and returns another error": {writes: true, returns: another},
		"writes and succeeds":              {writes: true, returns: func(error) error { return nil }},
		"writes in a nested call":          {writes: true, returns: same, nested: true},
	} {
		key := newID()
		tx := b.db.MustBegin()
		fn := func(ctx context.Context) error {
			testenv.Must(t, b.write(key)(ctx))
			err := rollBack(ctx, tx)
			if row.writes {
				testenv.Must(t, b.write(key)(ctx))
			}
			return row.returns(err)
		}
		first := idem.Do(b.Join(t.Context(), tx), key, func(ctx context.Context) error {
			if row.nested {
				return idem.Do(ctx, key+" inner", fn, idem.On(op))
			}
			return fn(ctx)
		}, idem.On(op))
		_ = tx.Rollback() // SQLite refuses a rollback after its own

		retry := idem.Do(t.Context(), key, b.write(key), idem.On(op))
		if errors.Is(first, idem.ErrOutcomeUnknown) != row.writes || errors.Is(retry, idem.ErrOutcomeUnknown) != row.writes || b.count(key) != 1 {
			t.Errorf("%s: got %v, then %v, and %d effects; want one effect, and an unknown outcome: %v", name, first, retry, b.count(key), row.writes)
		}
	}
}
