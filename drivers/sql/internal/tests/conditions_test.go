package tests_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/sqlite"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

// conditionalWrites lists the parameters, besides the key, that each statement must compare with
// the record or the clock.
var conditionalWrites = map[string]struct {
	id         stmt.ID
	conditions []param.Param
}{
	"ClaimExisting": {stmt.ClaimExisting, []param.Param{param.Fence, param.State, param.Base, param.From, param.Until}},
	"Rewrite":       {stmt.Rewrite, []param.Param{param.Fence, param.State, param.Base, param.From, param.Until}},
	"Complete":      {stmt.Complete, []param.Param{param.Token, param.Format}},
	"Release":       {stmt.Release, []param.Param{param.Token}},
	"Renew":         {stmt.Renew, []param.Param{param.Token}},
	"Touch":         {stmt.Touch, []param.Param{param.Token}},
	"Postpone":      {stmt.Postpone, []param.Param{param.Fence, param.Format}},
}

// mismatches has a value for each parameter that fails its condition.
var mismatches = row.Args{
	param.Scope: []byte("another scope"), param.ID: []byte("another ID"), param.Token: row.NoOwner[:],
	param.Fence: int64(1), param.State: int64(driver.StateUncertain), param.Base: int64(1), param.Format: int64(1),
	param.From: int64(row.Forever), param.Until: int64(1),
}

// Many of these conditions matter only if another process acts between the store's read and its
// write, so the test sends each dialect's statements itself.
func TestWriteAppliesOnlyIfAllItsConditionsHold(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, b *testStore, d *dialect.Dialect) {
		t.Helper()
		for name, c := range conditionalWrites {
			matching := b.prepareWrite(name, c.id, d.Unit)
			st := d.Statement(c.id, cmp.Or(b.table, idemsql.DefaultTable))
			changedRows := func(a row.Args) int64 {
				res, err := b.db.ExecContext(t.Context(), st.SQL, st.Bind(&a)...)
				testenv.Must(t, err)
				n, err := res.RowsAffected()
				testenv.Must(t, err)
				return n
			}

			for _, p := range slices.Concat([]param.Param{param.Scope, param.ID}, c.conditions) {
				a := matching
				a[p] = mismatches[p]
				if n := changedRows(a); n != 0 {
					t.Errorf("%s changed %d rows although :%s didn't match", name, n, p.Name())
				}
			}
			if n := changedRows(matching); n != 1 {
				t.Errorf("%s changed %d rows when all its conditions held, want 1", name, n)
			}
		}
	}

	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		test(t, setup(t), &sqlite.Dialect)
	})
	for name, d := range map[string]*dialect.Dialect{"postgres": &postgres.Dialect, "mysql": &mysql.Dialect} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, servers[name].open(t), d)
		})
	}
}

// prepareWrite creates a record, and returns arguments with which the statement changes it.
func (b *testStore) prepareWrite(keyID string, id stmt.ID, unit time.Duration) row.Args {
	b.t.Helper()
	p := claimOf(keyID)
	p.Format = 2
	claim := b.mustClaim(p, driver.DecisionClaimed)
	if id == stmt.Postpone { // make the key due to resume
		b.db.MustExec(b.db.Rebind("UPDATE "+cmp.Or(b.table, idemsql.DefaultTable)+" SET purge_at = -1 WHERE token = ?"), p.Token[:])
	}
	seen := row.Record{State: driver.StateClaimed, Fence: claim.Fence}
	b.row(&seen.LeaseEnd, "lease_end", keyID)

	p.Lease *= 2
	a := row.ClaimArgs(&p, unit)
	a.IfUnchanged(&seen, 0, row.Forever)
	a[param.To], a[param.Raise] = int64(driver.StateReleased), int64(1)
	a[param.NewGeneration], a[param.TookOver], a[param.Uncounted] = int64(0), int64(0), int64(0)
	return *a
}
