package tests_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// sweeping returns a store on the same table that sweeps after each claim.
func (b *testStore) sweeping(t *testing.T) *idemsql.Store {
	t.Helper()
	store, err := idemsql.New(t.Context(), b.db, idemsql.WithTable(b.tableName()), idemsql.WithSweep(1))
	testenv.Must(t, err)
	return store
}

func (b *testStore) tableName() string {
	if b.table == "" {
		return "idem_records"
	}
	return b.table
}

func (b *testStore) allRows(t *testing.T) (n int) {
	t.Helper()
	testenv.Must(t, b.db.GetContext(t.Context(), &n, "SELECT count(*) FROM "+b.tableName()))
	return n
}

func TestJoinedCallsSweep(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		b.mustClaim(claimOf("expired"), driver.DecisionClaimed)
		b.change(t, "purge_at = 1", "expired")
		store := b.sweeping(t)
		op := stores.Operation(t, "orders", store, idem.ExactlyOnce)

		for calls := range 1000 { // on a server, the sweep runs in the background
			if b.allRows(t) == calls {
				return
			}
			tx := b.db.MustBegin()
			testenv.Must(t, idem.Do(store.Join(t.Context(), tx), strconv.Itoa(calls), func(context.Context) error { return nil }, idem.On(op)))
			testenv.Must(t, tx.Commit())
		}
		t.Error("the expired record is still there after 1000 calls, want it deleted")
	})
}

func TestConcurrentCallsSweepOnSQLite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, sweepConcurrently) // a sweep has a time limit, which a slow machine must not reach
}

func sweepConcurrently(t *testing.T) {
	t.Helper()
	b := setup(t)
	ids := make([]string, 64)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
		b.mustClaim(claimOf(ids[i]), driver.DecisionClaimed)
	}
	b.db.MustExec("UPDATE idem_records SET purge_at = 1")

	op := stores.Operation(t, "orders", b.sweeping(t), idem.AtLeastOnce)
	same := func(_ context.Context, id string) (string, error) { return id, nil }
	batch, err := idem.WrapBatch(op, "ship", idem.KeyOf(strings.Clone), same)
	testenv.Must(t, err)
	_, errs := batch(t.Context(), ids)
	testenv.Must(t, errors.Join(errs...))
	if n := b.allRows(t); n != len(ids) {
		t.Errorf("the table has %d rows, want only the %d new ones", n, len(ids))
	}
}

func TestPurgeDeletesOnlyTheStepsOfKeysThatHaveEnded(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		p := halfPaid(t, b, new(shop), "open", "done")
		_, err := p.payOnce(t.Context(), order{"done", 500})
		testenv.Must(t, err)

		const threeDays = "259200000000" // in µs
		b.db.MustExec(b.db.Rebind("UPDATE "+b.tableName()+" SET purge_at = purge_at - "+threeDays+" WHERE scope = ?"), []byte("0:,0:,"))
		res, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 100})
		if n := b.allRows(t); err != nil || res.Purged != 2 || n != 4 {
			t.Errorf("Purge returned %+v, %v and left %d rows; want 2 steps deleted, and two keys, a step and its link left", res, err, n)
		}
	})
}
