package tests_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// sweptKinds has the purge_at of each kind of row that has been due since 1970. A sweep deletes a
// link or a reminder that names no key.
var sweptKinds = map[string]int64{"records": 0, "steps": 4e18, "tombstones": 5e18}

// sweepsToLookBack is the number of sweeps of which one begins with the earliest row.
const sweepsToLookBack = 64

// due inserts n rows of a kind that were due long ago, each at another time.
func (b *testStore) due(s server, kind string, n int) {
	b.t.Helper()
	b.expired(s, n)
	number := "CAST(convert_from(id, 'UTF8') AS bigint)"
	if s.isMySQL() {
		number = "CAST(id AS SIGNED)"
	}
	b.db.MustExec(fmt.Sprintf("UPDATE %s SET scope = '0:,0:,', purge_at = %d + %s WHERE scope = 'purged'", b.table, sweptKinds[kind], number))
}

func (b *testStore) dueRows() (n int) {
	b.t.Helper()
	testenv.Must(b.t, b.db.Get(&n, "SELECT count(*) FROM "+b.table+" WHERE scope = '0:,0:,'"))
	return n
}

// claimNew claims n new keys. To count what their sweeps delete, call it on a simulated clock, because sweeps pause
// after one that's slow.
func claimNew(t *testing.T, store *idemsql.Store, n int) {
	t.Helper()
	for range n {
		_, err := store.Claim(t.Context(), claimOf(newID()))
		testenv.Must(t, err)
	}
}

func TestSweepsBeginWhereTheLastOneEndedAndStillFindEarlierRows(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it fills a large table")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		for kind := range sweptKinds {
			synctest.Test(t, func(t *testing.T) {
				b := s.open(t, idemsql.WithSweep(1))
				claimNew(t, b.Store, 1)
				b.due(s, kind, 10)

				claimNew(t, b.Store, 1)
				if n := b.dueRows(); n != 10 {
					t.Errorf("%s: the second sweep has left %d rows that were due before the first, want all 10", kind, n)
				}
				claimNew(t, b.Store, sweepsToLookBack+5)
				if n := b.dueRows(); n != 0 {
					t.Errorf("%s: %d rows are left, want none", kind, n)
				}
			})
		}
	})
}

func TestLockedRecordIsDeletedByALaterSweep(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			b := s.open(t, idemsql.WithSweep(1))
			b.due(s, "records", 5)
			tx := b.db.MustBegin()
			defer func() { _ = tx.Rollback() }()
			tx.MustExec("UPDATE " + b.table + " SET attempt = 2 WHERE scope = '0:,0:,' AND id = '1'")

			claimNew(t, b.Store, 5)
			if n := b.dueRows(); n != 1 {
				t.Errorf("%d records are left, want the locked one", n)
			}
			testenv.Must(t, tx.Rollback())
			claimNew(t, b.Store, sweepsToLookBack)
			if n := b.dueRows(); n != 0 {
				t.Errorf("%d records are left after the lock, want none", n)
			}
		})
	})
}

func TestSweepsDoNotRereadDeletedRowsDuringABackup(t *testing.T) {
	t.Parallel()
	const deleted, sweeps = 2000, 20
	s := servers["postgres/pgx"]
	for kind := range sweptKinds {
		for name, backlog := range map[string]int{"nothing due": 0, "behind": 100} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					b := s.open(t, idemsql.WithSweep(1))
					b.db.SetMaxOpenConns(1) // its session counts all reads
					b.due(s, kind, deleted+backlog)
					backup, err := s.openTable(t, b.path, b.table).db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
					testenv.Must(t, err)
					defer func() { _ = backup.Rollback() }()
					_, err = backup.ExecContext(t.Context(), "SELECT 1")
					testenv.Must(t, err)
					b.db.MustExec("DELETE FROM "+b.table+" WHERE purge_at <= $1", sweptKinds[kind]+deleted)
					b.db.MustExec("SET enable_seqscan = off") // as in a large table

					claimNew(t, b.Store, 1)
					before := b.purgeEntriesRead()
					claimNew(t, b.Store, sweeps)
					if read := b.purgeEntriesRead() - before; read >= sweeps*deleted/4 {
						t.Errorf("%d sweeps have read %d entries of the index, want far fewer than the %d deleted ones each", sweeps, read, deleted)
					}
					if got, want := b.dueRows(), max(backlog-2*(sweeps+1), 0); got != want {
						t.Errorf("%d rows are due, want %d", got, want)
					}
				})
			})
		}
	}
}

func (b *testStore) purgeEntriesRead() (n int) {
	b.t.Helper()
	if _, err := b.db.Exec("SELECT pg_stat_force_next_flush()"); err != nil {
		b.t.Skipf("counting needs PostgreSQL 15: %v", err)
	}
	testenv.Must(b.t, b.db.Get(&n, "SELECT idx_tup_read FROM pg_stat_user_indexes WHERE indexrelname = $1", b.table+"_purge"))
	return n
}

// tenantHook looks for a tenant in the context of each statement.
type tenantHook struct{}

func (h tenantHook) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	_ = ctx.Value(h)
	return ctx
}

func (tenantHook) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestEachSweepFindsAllExpiredRecordsIfAHookMayChooseTheTable(t *testing.T) {
	t.Parallel()
	s := servers["postgres/pgx"]
	synctest.Test(t, func(t *testing.T) {
		b := s.open(t)
		config, err := pgx.ParseConfig(b.path)
		testenv.Must(t, err)
		config.Tracer = tenantHook{}
		db := stdlib.OpenDB(*config)
		defer db.Close()
		store, err := idemsql.New(t.Context(), db, idemsql.WithTable(b.table), idemsql.WithSweep(1))
		testenv.Must(t, err)

		claimNew(t, store, 1)
		b.due(s, "records", 2)
		claimNew(t, store, 1)
		if n := b.dueRows(); n != 0 {
			t.Errorf("%d records are left, want none", n)
		}
	})
}
