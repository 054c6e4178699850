package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// If a joined transaction's search_path has no table, the call names the default table with its
// schema.

// The function commits the new path along with the claim, so the pool's only connection can't find
// the table without its schema.
func TestKeyIsBlockedInTheDefaultTableIfThePathHasNoTable(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	shared := s.open(t)
	b := s.openWithOneConn(t, shared)

	tx := b.db.MustBegin()
	tx.MustExec("SET search_path = pg_catalog")
	_, err := b.transact(b.Join(t.Context(), tx), claimOf("x"), func(context.Context) error { return errors.Join(tx.Commit(), errEffect) })
	if !errors.Is(err, driver.ErrCommitted) {
		t.Errorf("got %v, want ErrCommitted", err)
	}
	shared.mustClaim(claimOf("x"), driver.DecisionUncertain)
}

// The unqualified name may stand for a tenant's table, so its cursor and its pauses say nothing
// about the default table. A first sweep begins at the earliest row, whereas one that shared the
// cursor would begin after the expired record.
func TestSweepsOfTheQualifiedTableHaveTheirOwnState(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	synctest.Test(t, func(t *testing.T) {
		b := s.open(t)
		b = s.openTable(t, b.path, b.table, idemsql.WithSweep(1), idemsql.WithPassiveHooks())
		claimNew(t, b.Store, 1)
		b.expired(s, 1)

		tx := b.db.MustBegin()
		tx.MustExec("SET LOCAL search_path = pg_catalog")
		_, err := b.transact(b.Join(t.Context(), tx), claimOf("x"), useTx)
		testenv.Must(t, errors.Join(err, tx.Commit()))

		synctest.Wait() // the sweep runs in the background
		var left int
		testenv.Must(t, b.db.Get(&left, "SELECT count(*) FROM "+b.table+" WHERE scope = 'purged'"))
		if left > 0 {
			t.Error("the joined call's sweep didn't delete the expired record")
		}
	})
}

func TestJoinedCallWorksIfThePathNamesNoSchema(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	for _, path := range []string{"''", "no_such_schema"} {
		for _, want := range []driver.Decision{driver.DecisionClaimed, driver.DecisionCompleted} {
			tx := b.db.MustBegin()
			tx.MustExec("SET LOCAL search_path = " + path)
			res, err := b.transact(b.Join(t.Context(), tx), claimOf(path), useTx)
			if err := errors.Join(err, tx.Commit()); err != nil || res.Claim.Decision != want {
				t.Errorf("with the path %s: got %v, %v; want %v", path, res.Claim.Decision, err, want)
			}
		}
	}
}
