package tests_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/sqlite"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

var withRowLocks = []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.MariaDB}

// outboxTable is the table of a store on one connection, so that the counters of its session see
// all statements.
type outboxTable struct {
	allstores.Store

	t       *testing.T
	name    testenv.Name
	table   string
	analyze bool // the server's statistics know of the backlog
}

func newOutboxTable(t *testing.T, name testenv.Name) *outboxTable {
	t.Helper()
	return openOutboxTable(t, name, func(place allstores.Place) allstores.Store { return place.Open(t) })
}

func openOutboxTable(t *testing.T, name testenv.Name, open func(allstores.Place) allstores.Store) *outboxTable {
	t.Helper()
	place := allstores.NewPlace(t, name)
	o := &outboxTable{Store: open(place), t: t, name: name, table: place.Table}
	o.DB.SetMaxOpenConns(1)
	if name == testenv.Postgres {
		o.exec("ALTER TABLE {table} SET (autovacuum_enabled = off)") // otherwise the plans depend on how long the test takes
	}
	return o
}

func (o *outboxTable) exec(statement string) {
	o.t.Helper()
	_, err := o.DB.ExecContext(o.t.Context(), strings.ReplaceAll(statement, "{table}", o.table))
	testenv.Must(o.t, err)
}

// copy adds n waiting and n finished copies of each waiting call.
func (o *outboxTable) copy(n int) {
	const columns = "format, guarantee, on_lapse, token, fence, generation, attempt, took_over, claimed_at, ended_at, tombstone, outcome"
	id, analyze := "CONCAT(id, '%d%s')", "ANALYZE TABLE {table}"
	if o.name == testenv.Postgres {
		id, analyze = "id || CAST('%d%s' AS bytea)", "ANALYZE {table}"
	}
	o.exec("UPDATE {table} SET purge_at = purge_at + 3600000000 WHERE purge_at < 0")
	o.exec("CREATE TEMPORARY TABLE {table}_calls AS SELECT scope, id, state, purge_at, " + columns + " FROM {table} WHERE purge_at < 0")
	for i := range n {
		insert := "INSERT INTO {table} (scope, id, state, purge_at, " + columns + ") SELECT scope, " + id + ", %s, " + columns + " FROM {table}_calls"
		o.exec(fmt.Sprintf(insert, i, " waits", fmt.Sprint("state, purge_at - 1800000000 - ", i)))
		o.exec(fmt.Sprintf(insert, i, " is done", "2, 86400000000 - purge_at"))
	}
	if o.analyze && (n > 0 || testenv.All()) { // a server that knows that a table has only a few pages may read them all
		o.exec(analyze)
	}
}

// reads returns how many rows the server reads during f.
func (o *outboxTable) reads(f func()) int {
	before := o.readSoFar()
	f()
	return o.readSoFar() - before
}

func (o *outboxTable) readSoFar() (n int) {
	if o.name == testenv.Postgres {
		if _, err := o.DB.ExecContext(o.t.Context(), "SELECT pg_stat_force_next_flush()"); err != nil {
			o.t.Skipf("counting needs PostgreSQL 15: %v", err)
		}
		// Entries of indexes are not counted: those of old versions of a row are read for as long
		// as any other test has a transaction open.
		testenv.Must(o.t, o.DB.Get(&n, `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = $1`, o.table))
		return n
	}

	var counters []struct {
		Name  string `db:"Variable_name"`
		Value int    `db:"Value"`
	}
	testenv.Must(o.t, o.DB.Select(&counters, `SHOW SESSION STATUS WHERE Variable_name LIKE 'Handler\_read\_%' OR Variable_name = 'Handler_icp_attempts'`))
	for _, c := range counters {
		n += c.Value
	}
	return n
}

func TestBacklogCostsTheSameForEachCallWhateverItsSize(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it fills a large table")
	allstores.Each(t, withRowLocks, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, analyze := range []bool{true, false}[:testenv.Size(1, 2)] {
			wantConstantCost := func(t *testing.T, most float64, open func(allstores.Place) allstores.Store) {
				t.Helper()
				backlog.WantConstantCost(t, most, func() backlog.Store {
					o := openOutboxTable(t, name, open)
					o.analyze = analyze
					return backlog.Store{Driver: o.Driver, Copy: o.copy, Reads: o.reads}
				})
			}
			// Only the large backlog would be batched by itself, so choose for both.
			t.Run(fmt.Sprint("analyzed=", analyze), func(t *testing.T) {
				t.Parallel()
				wantConstantCost(t, 20, func(place allstores.Place) allstores.Store { return place.Open(t, idemsql.WithoutBatches()) })
			})
			// MySQL and MariaDB also count the reads of each batch's temporary tables.
			t.Run(fmt.Sprint("in batches, analyzed=", analyze), func(t *testing.T) {
				t.Parallel()
				forced := testenv.ForceBatches(t)(t)
				wantConstantCost(t, 40, func(place allstores.Place) allstores.Store { return place.Open(forced) })
			})
		}
	})
}

func TestSQLiteFindsUnfinishedKeysByAnIndexAndWithoutSorting(t *testing.T) {
	t.Parallel()
	o := newOutboxTable(t, testenv.SQLite)
	for _, want := range []string{"_due (<expr>=? AND purge_at>? AND purge_at<?)", "_purge (purge_at>? AND purge_at<?)"} {
		var plan []struct {
			ID      int    `db:"id"`
			Parent  int    `db:"parent"`
			NotUsed int    `db:"notused"`
			Detail  string `db:"detail"`
		}
		testenv.Must(t, o.DB.Select(&plan, "EXPLAIN QUERY PLAN "+sqlite.Dialect.Statement(stmt.Unfinished, o.table).SQL, 0, []byte("s"), 50))
		if len(plan) != 1 || !strings.HasSuffix(plan[0].Detail, want) {
			t.Errorf("got the plan %+v, want one search of the index %s", plan, want)
		}
		o.exec("DROP INDEX IF EXISTS {table}_due")
	}
}

func TestVerifyPrintsTheIndexThatMigrateDoesNotAdd(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutboxTable(t, name)
		store, _ := driver.As[*idemsql.Store](o.Driver)
		advice := func() string {
			testenv.Must(t, store.Migrate(t.Context()))
			res, err := store.Verify(t.Context(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(driver.AtLeastOnce)})
			testenv.Must(t, err)
			i := slices.IndexFunc(res.Warnings, func(w string) bool { return strings.Contains(w, "CREATE INDEX") })
			if i < 0 {
				return ""
			}
			_, statement, _ := strings.Cut(res.Warnings[i], "run: ")
			return statement
		}
		if got := advice(); got != "" {
			t.Errorf("a new table lacks an index: %s", got)
		}

		if name == testenv.MySQL || name == testenv.MariaDB {
			o.exec("DROP INDEX {table}_due ON {table}")
		} else {
			o.exec("DROP INDEX {table}_due")
		}
		statement := advice()
		if statement == "" {
			t.Fatal("Verify does not notice that the index is missing, or Migrate has added it")
		}
		if name == testenv.MySQL || name == testenv.MariaDB {
			o.wantLockTimeout(statement)
		}
		testenv.Must(t, o.execEach(statement))
		if got := advice(); got != "" {
			t.Errorf("after its advice was followed, Verify says: %s", got)
		}
	})
}

// execEach runs the statements of a script on the only connection of the store.
func (o *outboxTable) execEach(script string) error {
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*time.Minute)
	defer cancel()
	for statement := range strings.SplitSeq(strings.TrimSuffix(script, ";"), ";") {
		if _, err := o.DB.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// wantLockTimeout checks that a script gives up behind an open transaction. While it waits, all
// calls wait behind it.
func (o *outboxTable) wantLockTimeout(script string) {
	o.t.Helper()
	o.DB.SetMaxOpenConns(2)
	defer o.DB.SetMaxOpenConns(1)
	tx := o.DB.MustBegin()
	defer func() { testenv.Must(o.t, tx.Rollback()) }()
	tx.MustExec("DELETE FROM " + o.table)

	if err := o.execEach(script); err == nil || !strings.Contains(err.Error(), "Lock wait timeout") {
		o.t.Errorf("behind an open transaction, %s has returned %v, want that the server gives up", script, err)
	}
}

// An open transaction repeats the oldest calls, which locks more than a page of rows.
func TestLockedCallsDelayNoOther(t *testing.T) {
	t.Parallel()
	allstores.Each(t, withRowLocks, func(t *testing.T, name testenv.Name) {
		t.Helper()
		const locked, free = 60, 5
		d, db := allstores.SQL(t, name)
		db.SetMaxOpenConns(5)
		store, _ := driver.As[*idemsql.Store](d)
		op := stores.Operation(t, "events", d, idem.AtLeastOnce)
		var sent atomic.Int64
		publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
			if run, _ := idem.FromContext(ctx); run.Number() == 1 {
				return errors.New("the broker is down")
			}
			sent.Add(1)
			return nil
		})
		testenv.Must(t, err)
		publishAll := func(ctx context.Context, prefix string, n int) {
			for i := range n {
				testenv.Must(t, publish(ctx, fmt.Sprint(prefix, i)))
			}
			testenv.Must(t, op.Drain(t.Context()))
		}
		publishAll(t.Context(), "locked", locked)
		publishAll(t.Context(), "free", free)

		tx := db.MustBeginTx(t.Context(), nil)
		publishAll(store.Join(t.Context(), tx), "locked", locked)
		testenv.Must(t, op.ResumeOnce(resume.OneRound(t.Context())))
		if got := sent.Load(); got != free {
			t.Errorf("%d calls were sent, want the %d that are not locked", got, free)
		}

		testenv.Must(t, errors.Join(tx.Rollback(), op.ResumeOnce(resume.OneRound(t.Context()))))
		if got := sent.Load(); got != locked+free {
			t.Errorf("after the transaction, %d calls were sent, want %d", got, locked+free)
		}
	})
}

// The statistics of the server know only the scope of the backlog, or none at all.
func TestSearchReadsNoCallsOfAnotherFunction(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it fills a large table")
	allstores.Each(t, withRowLocks, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, analyze := range []bool{true, false} {
			o := newOutboxTable(t, name)
			o.analyze = analyze
			for i := range 40 {
				o.leaveWaiting(fmt.Sprint("call ", i, "."))
			}
			o.copy(40)

			resumer, _ := driver.As[driver.Resumer](o.Driver)
			for _, scope := range []string{key("").Scope, "idle"} {
				const searches, limit = 8, 50 // PostgreSQL may change its plan in the sixth
				reads := o.reads(func() {
					for range searches {
						testenv.Must(t, testenv.ErrorOf(resumer.Unfinished(t.Context(), driver.UnfinishedParams{Scope: scope, Limit: limit})))
					}
				})
				if reads > searches*3*limit {
					t.Errorf("analyzed: %v: a search of %q reads %d rows, want about %d", analyze, scope, reads/searches, limit)
				}
			}
		}
	})
}

func (o *outboxTable) leaveWaiting(id string) driver.PostponeParams {
	o.t.Helper()
	p := claimOf(id)
	p.Input = []byte("input")
	granted, err := o.Driver.Claim(o.t.Context(), p)
	testenv.Must(o.t, err)
	testenv.Must(o.t, testenv.ErrorOf(o.Driver.Release(o.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
	return driver.PostponeParams{Key: p.Key, Fence: granted.Fence, For: time.Hour, Format: p.Format}
}

func TestUnfinishedKeysAreFoundAndPostponedWithoutTheIndexAndWithSafeUpdates(t *testing.T) {
	t.Parallel()
	allstores.Each(t, withRowLocks, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutboxTable(t, name)
		resumer, _ := driver.As[driver.Resumer](o.Driver)
		testenv.Must(t, testenv.ErrorOf(resumer.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "with the index", Limit: 1})))
		if name == testenv.Postgres {
			o.exec("DROP INDEX {table}_due")
		} else {
			o.exec("DROP INDEX {table}_due ON {table}")
			o.exec("SET sql_safe_updates = 1")
		}
		first := o.leaveWaiting("first")
		o.leaveWaiting("second")

		for _, want := range []bool{true, false} {
			if res, err := resumer.Postpone(t.Context(), first); err != nil || res.Postponed != want {
				t.Errorf("Postpone returned %+v and %v, want %v", res, err, want)
			}
		}
		if res, err := resumer.Unfinished(t.Context(), driver.UnfinishedParams{Scope: first.Key.Scope, Limit: 5}); err != nil || len(res.Keys) != 1 {
			t.Errorf("Unfinished returned %d keys and %v, want the second", len(res.Keys), err)
		}
		if res, err := resumer.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "another scope", Limit: 5}); err != nil || len(res.Keys) != 0 {
			t.Errorf("Unfinished returned %d keys and %v for another scope, want none", len(res.Keys), err)
		}
	})
}
