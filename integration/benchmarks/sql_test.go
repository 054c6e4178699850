package benchmarks_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// recordsEnv is the environment variable that sets how many records the store has before the
// benchmark.
const recordsEnv = "IDEM_BENCH_RECORDS"

// connections is the size of a pool, as in docs/reference/stores.md#sql-databases.
const connections = 20

type sqlServer struct {
	name    string
	backend testenv.Name
	driver  string
}

var (
	sqlServers = []sqlServer{
		{"postgres", testenv.Postgres, "pgx"},
		{"lib_pq", testenv.Postgres, "postgres"},
		{"mysql", testenv.MySQL, "mysql"},
		{"mariadb", testenv.MariaDB, "mysql"},
	}
	pgxStore = sqlServer{"pgx_store", testenv.Postgres, "pgx"} // idem uses package idempgx
)

// networks lie between the client and the server. "1ms" simulates a round-trip time of 1 ms.
var networks = []struct {
	name    string
	delay   time.Duration
	callers []int
}{{"loopback", 0, []int{1, 64}}, {"1ms", time.Millisecond, []int{1}}}

// kinds are the calls that are compared with hand-written statements. "mixed" has one replay among
// twenty calls.
var kinds = []string{"first", "replay", "mixed", "exactly-once", "exactly-once-replay", "exactly-once-mixed"}

// BenchmarkServers compares idem with the statements that an engineer would write instead. See
// compareTurns for the metrics.
func BenchmarkServers(b *testing.B) {
	for _, s := range append([]sqlServer{pgxStore}, sqlServers...) {
		for _, network := range networks {
			b.Run(s.name+"/"+network.name, func(b *testing.B) {
				dsn := delayed(b, testenv.Backend(b, s.backend), network.delay)
				db := openServer(b, s.driver, dsn)
				kinds := kinds
				if s == pgxStore {
					store := openPgxStore(b, openPgxPool(b, dsn), idemsql.WithTable(db.table))
					db.lease = stores.Operation(b, "payments", store, idem.AtLeastOnce)
					kinds = kinds[:3] // BenchmarkPgx has the others
				}
				for _, callers := range network.callers {
					db.compare(b, callers, kinds)
				}
			})
		}
	}
}

// BenchmarkSQLite is BenchmarkServers for a file, with one caller.
func BenchmarkSQLite(b *testing.B) {
	openServer(b, "sqlite", idemsql.SQLiteDSN(filepath.Join(b.TempDir(), "bench.db"))).compare(b, 1, kinds)
}

// serverDB is a database that contains an idem store and, for comparison, the simplest table that
// could do the same job.
type serverDB struct {
	*sqlx.DB

	table                        string
	lease, exactlyOnce           *idem.Operation
	insert, update, read, effect *sqlx.Stmt
	next                         atomic.Int64 // the number of the next key
}

func (db *serverDB) compare(b *testing.B, callers int, kinds []string) {
	b.Helper()
	for _, kind := range kinds {
		b.Run(fmt.Sprintf("%s/%d", kind, callers), func(b *testing.B) {
			compareTurns(b, callers, db.numbered(db.idem(kind)), db.numbered(db.raw(kind)))
		})
		if callers == 1 && strings.HasSuffix(kind, "replay") {
			b.Run("single-"+kind+"/1", func(b *testing.B) { db.compareSingleReplays(b, kind) })
		}
	}
}

// compareSingleReplays measures replays that each follow a first call, so that they never form a
// series. "ratio" is the median time of the hand-written statement divided by that of idem.
func (db *serverDB) compareSingleReplays(b *testing.B, kind string) {
	b.Helper()
	firstKind := map[string]string{"replay": "first", "exactly-once-replay": "exactly-once"}[kind]
	measure := func(first, replay work) time.Duration {
		ctx, cancel := context.WithCancel(b.Context()) // as in a request
		defer cancel()
		testenv.Must(b, db.numbered(first)(ctx))
		began := time.Now()
		testenv.Must(b, db.numbered(replay)(ctx))
		return time.Since(began)
	}

	var ours, theirs []time.Duration
	for b.Loop() {
		for began := time.Now(); time.Since(began) < turns*turnTime; {
			ours = append(ours, measure(db.idem(firstKind), db.idem(kind)))
			theirs = append(theirs, measure(db.raw(firstKind), db.raw(kind)))
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(p50(theirs)/p50(ours), "ratio")
	b.ReportMetric(p50(ours), "p50-µs")
	b.ReportMetric(p50(theirs), "their-p50-µs")
}

// work makes one call with the i-th key.
type work func(ctx context.Context, i int64) error

// mixed returns work in which every twentieth call is a replay.
func mixed(first, replay work) work {
	return func(ctx context.Context, i int64) error {
		if i%20 == 0 {
			return replay(ctx, i)
		}
		return first(ctx, i)
	}
}

// numbered returns a function that calls f with the next key.
func (db *serverDB) numbered(f work) func(context.Context) error {
	return func(ctx context.Context) error { return f(ctx, db.next.Add(1)) }
}

var benchTables atomic.Int64

// openServer creates the tables, and stores the outcomes that are replayed.
func openServer(b *testing.B, driver, dsn string) *serverDB {
	b.Helper()
	s := connectServer(b, driver, dsn)
	s.fill(b)
	return s
}

// connectServer creates empty tables.
func connectServer(b *testing.B, driver, dsn string) *serverDB {
	b.Helper()
	db := sqlx.MustOpen(driver, dsn)
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	s := &serverDB{DB: db, table: fmt.Sprintf("bench_%d_%d", os.Getpid(), benchTables.Add(1))}
	store, err := idemsql.Open(b.Context(), db, idemsql.WithTable(s.table))
	testenv.Must(b, err)
	rest := "outcome bytea)"
	switch driver {
	case "mysql":
		rest = "outcome LONGBLOB)"
	case "sqlite":
		rest = "outcome BLOB) WITHOUT ROWID"
	}
	db.MustExec("CREATE TABLE " + s.table + "_raw (id VARCHAR(200) PRIMARY KEY, " + rest)
	db.MustExec("CREATE TABLE " + s.table + "_effects (cents INTEGER NOT NULL)")
	b.Cleanup(func() {
		for _, suffix := range []string{"", "_version", "_raw", "_effects"} {
			db.MustExec("DROP TABLE " + s.table + suffix)
		}
	})
	s.lease = stores.Operation(b, "payments", store, idem.AtLeastOnce)
	s.exactlyOnce = stores.Operation(b, "payments", store, idem.ExactlyOnce)
	duplicate := "ON CONFLICT DO NOTHING"
	if driver == "mysql" {
		duplicate = "ON DUPLICATE KEY UPDATE id = id"
	}
	prepare := func(query string) *sqlx.Stmt {
		st, err := db.PreparexContext(b.Context(), db.Rebind(query))
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = st.Close() })
		return st
	}
	s.insert = prepare("INSERT INTO " + s.table + "_raw (id) VALUES (?) " + duplicate)
	s.update = prepare("UPDATE " + s.table + "_raw SET outcome = ? WHERE id = ?")
	s.read = prepare("SELECT outcome FROM " + s.table + "_raw WHERE id = ?")
	s.effect = prepare("INSERT INTO " + s.table + "_effects (cents) VALUES (?)")
	return s
}

// sqlReplayed is the number of keys that are replayed.
const sqlReplayed = 1000

// fill stores the outcomes that are replayed later. It also stores more records if
// IDEM_BENCH_RECORDS is set.
func (db *serverDB) fill(b *testing.B) {
	b.Helper()
	n := sqlReplayed
	if env := os.Getenv(recordsEnv); env != "" {
		n, _ = strconv.Atoi(env)
	}
	var next atomic.Int64
	var all sync.WaitGroup
	for range 64 {
		all.Go(func() {
			for i := next.Add(1) - 1; i < sqlReplayed; i = next.Add(1) - 1 {
				if err := db.replayIdem(b.Context(), i); err != nil {
					b.Error(err)
				}
				if err := db.firstRaw(b.Context(), sqlKey(i)); err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
	db.multiply(b, n)
}

// copied is the largest number of records that one statement copies.
const copied = 100_000

// multiply copies records until the store has n of them.
func (db *serverDB) multiply(b *testing.B, n int) {
	b.Helper()
	const columns = "format, state, guarantee, on_lapse, took_over, attempt, token, fence, generation, claimed_at, " +
		"lease_end, ended_at, retention, tombstone, purge_at, fingerprint, outcome"
	number := "CAST(ROW_NUMBER() OVER () AS CHAR(20))"
	bytes := number
	if db.DriverName() != "mysql" {
		bytes = "convert_to(trim(" + number + "), 'UTF8')"
	}
	for have := sqlReplayed; have < n; have += min(have, copied) {
		more := fmt.Sprintf(" LIMIT %d) AS few", min(have, copied, n-have))
		prefix := "'more-" + strconv.Itoa(have) + "-'"
		id, raw := "CONCAT("+prefix+", "+bytes+")", "CONCAT("+prefix+", trim("+number+"))"
		if db.DriverName() != "mysql" {
			id = "convert_to(" + prefix + ", 'UTF8') || " + bytes
		}
		db.MustExec("INSERT INTO " + db.table + " (scope, id, " + columns + ") SELECT scope, " + id + ", " + columns +
			" FROM (SELECT scope, " + columns + " FROM " + db.table + more)
		db.MustExec("INSERT INTO " + db.table + "_raw (id, outcome) SELECT " + raw + ", outcome FROM (SELECT outcome FROM " + db.table + "_raw" + more)
	}
}

func sqlKey(i int64) string { return "replay-" + strconv.FormatInt(i%sqlReplayed, 10) }

func (db *serverDB) idem(kind string) work {
	first := func(ctx context.Context, i int64) error {
		_, err := idem.Execute(ctx, "pay-"+strconv.FormatInt(i, 10), charge, idem.On(db.lease))
		return err
	}
	switch kind {
	case "mixed":
		return mixed(first, db.replayIdem)
	case "exactly-once-mixed":
		return mixed(db.idem("exactly-once"), db.idem("exactly-once-replay"))
	case "replay":
		return db.replayIdem
	case "exactly-once-replay":
		return func(ctx context.Context, i int64) error {
			_, err := idem.Execute(ctx, sqlKey(i), charge, idem.On(db.exactlyOnce))
			return err
		}
	case "exactly-once":
		return func(ctx context.Context, i int64) error {
			_, err := idem.Execute(ctx, "box-"+strconv.FormatInt(i, 10), func(ctx context.Context) (receipt, error) {
				tx, _ := idemsql.Tx(ctx)
				_, err := tx.StmtxContext(ctx, db.effect).ExecContext(ctx, want.Amount)
				return want, err
			}, idem.On(db.exactlyOnce))
			return err
		}
	}
	return first
}

func (db *serverDB) replayIdem(ctx context.Context, i int64) error {
	_, err := idem.Execute(ctx, sqlKey(i), charge, idem.On(db.lease))
	return err
}

func (db *serverDB) raw(kind string) work {
	first := func(ctx context.Context, i int64) error { return db.firstRaw(ctx, "pay-"+strconv.FormatInt(i, 10)) }
	replay := func(ctx context.Context, i int64) error {
		var outcome []byte
		return db.read.GetContext(ctx, &outcome, sqlKey(i))
	}
	switch kind {
	case "mixed":
		return mixed(first, replay)
	case "exactly-once-mixed":
		return mixed(db.inboxRaw, replay)
	case "replay", "exactly-once-replay":
		return replay
	case "exactly-once":
		return db.inboxRaw
	}
	return first
}

func (db *serverDB) firstRaw(ctx context.Context, key string) error {
	if _, err := db.insert.ExecContext(ctx, key); err != nil {
		return err
	}
	_, err := db.update.ExecContext(ctx, []byte("outcome"), key)
	return err
}

func (db *serverDB) inboxRaw(ctx context.Context, i int64) error {
	tx, err := db.BeginTxx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	key := "box-" + strconv.FormatInt(i, 10)
	if _, err := tx.StmtxContext(ctx, db.insert).ExecContext(ctx, key); err != nil {
		return err
	}
	if _, err := tx.StmtxContext(ctx, db.effect).ExecContext(ctx, want.Amount); err != nil {
		return err
	}
	if _, err := tx.StmtxContext(ctx, db.update).ExecContext(ctx, []byte("outcome"), key); err != nil {
		return err
	}
	return tx.Commit()
}
