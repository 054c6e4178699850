package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// A session that lost its statements may give their IDs to the application's. If the store then
// sends one of those IDs, the server runs the application's statement instead, and reports no
// error.

// takeStatementIDs prepares enough statements to receive every ID that the store had. It runs none
// of them, and leaves them open.
func (f *forgetfulStore) takeStatementIDs(ctx context.Context, prepare func(context.Context, string) (*sql.Stmt, error)) error {
	// The statement reports an insert ID, as it would with an AUTO_INCREMENT column, so the store
	// would take it for a success.
	insert := "INSERT INTO " + f.table + "_effects (id) VALUES (IF(LAST_INSERT_ID(7), 'stray', ''))"
	for range 40 {
		if err := testenv.ErrorOf(prepare(ctx, insert)); err != nil {
			return err
		}
	}
	return nil
}

func (f *forgetfulStore) takeStatementIDsInTx(ctx context.Context) error {
	tx, _ := idemsql.Tx(ctx)
	return f.takeStatementIDs(ctx, tx.PrepareContext)
}

// wantNoStrayWrite checks that the store ran none of the statements from takeStatementIDs, and that
// err is nil.
func (f *forgetfulStore) wantNoStrayWrite(t *testing.T, err error) {
	t.Helper()
	if n := f.direct.count("stray"); n != 0 || err != nil {
		t.Errorf("the store ran the application's statement %d times, and returned %v", n, err)
	}
}

// inTxFunc calls fn in a transaction, under a new key.
type inTxFunc func(ctx context.Context, fn func(context.Context) error) error

// inOwnTx is an inTxFunc that leaves it to the store to begin or nest the transaction.
func (b *testStore) inOwnTx(ctx context.Context, fn func(context.Context) error) error {
	return testenv.ErrorOf(b.transact(ctx, claimOf(newID()), fn))
}

// inJoinedTx is an inTxFunc that begins the transaction itself. It commits even after an error, to
// reveal any stray write.
func (b *testStore) inJoinedTx(ctx context.Context, fn func(context.Context) error) error {
	tx := b.db.MustBegin()
	err := b.inOwnTx(b.Join(ctx, tx), fn)
	return errors.Join(err, tx.Commit())
}

// withNestedCalls runs test for the store's own transaction and for a joined one, each with a
// nested call on the same store and on another store that shares its pool. Both stores have
// already served a call.
func withNestedCalls(t *testing.T, test func(ctx context.Context, f *forgetfulStore, outer, nested inTxFunc) error) {
	t.Helper()
	onForgetfulStores(t, func(t *testing.T, f *forgetfulStore) {
		t.Helper()
		for _, c := range []struct{ isJoined, usesAnotherStore bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
			t.Logf("%+v", c)
			f.restart(t)
			outer, nested := f.inOwnTx, f.inOwnTx
			if c.isJoined {
				outer = f.inJoinedTx
			}
			if c.usesAnotherStore {
				store, err := idemsql.New(t.Context(), f.db, f.opts...)
				testenv.Must(t, err)
				nested = (&testStore{Store: store}).inOwnTx
			}
			testenv.Must(t, errors.Join(f.inOwnTx(t.Context(), f.write("before")), nested(t.Context(), f.write("before"))))
			f.wantNoStrayWrite(t, test(t.Context(), f, outer, nested))
		}
	})
}

func TestNestedCallRunsNoStatementThatTookALostID(t *testing.T) {
	t.Parallel()
	withNestedCalls(t, func(ctx context.Context, f *forgetfulStore, outer, nested inTxFunc) error {
		f.loseStatements()
		return outer(ctx, func(ctx context.Context) error {
			return errors.Join(f.takeStatementIDsInTx(ctx), nested(ctx, f.write("nested")))
		})
	})
}

func TestOuterCallRunsNoStatementThatTookALostID(t *testing.T) {
	t.Parallel()
	withNestedCalls(t, func(ctx context.Context, f *forgetfulStore, outer, nested inTxFunc) error {
		return outer(ctx, func(ctx context.Context) error {
			f.loseStatements()
			return nested(ctx, f.takeStatementIDsInTx)
		})
	})
}

// The store can't notice a loss if the application takes the IDs first.
func TestStoreIsSafeFromALossThatNoRequestReports(t *testing.T) {
	t.Parallel()
	onForgetfulStores(t, func(t *testing.T, f *forgetfulStore) {
		t.Helper()
		f.restart(t)
		testenv.Must(t, f.inOwnTx(t.Context(), f.write("before")))
		_, err := f.transact(t.Context(), claimOf("during"), func(ctx context.Context) error {
			f.loseStatements()
			return f.takeStatementIDsInTx(ctx)
		})
		f.wantNoStrayWrite(t, err)
		f.direct.mustClaim(claimOf("during"), driver.DecisionCompleted)
	})
}
