package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
)

// server is a database server, and the way in which a test uses it.
type server struct {
	backend testenv.Name
	driver  string // the name of the Go driver
	opts    []idemsql.Option
	params  string            // appended to the DSN
	clock   *storeclock.Clock // what the statements read, except with pgx; nil: the clock of the server

	hasTriggers bool   // see addTriggers
	tablePrefix string // a schema and a dot, or empty
}

// servers lists the configurations under test. A plain name is a server with the default options; a
// name with a slash is a variant with other options or another Go driver.
var servers = map[string]server{
	"postgres":                 {backend: testenv.Postgres, driver: "postgres"},
	"postgres/repeatable read": {backend: testenv.Postgres, driver: "postgres", opts: isolation(sql.LevelRepeatableRead)},
	"postgres/serializable":    {backend: testenv.Postgres, driver: "postgres", opts: isolation(sql.LevelSerializable)},
	"postgres/binary":          {backend: testenv.Postgres, driver: "postgres", params: "&binary_parameters=yes&timezone=Asia/Tokyo"},
	"postgres/pgx":             {backend: testenv.Postgres, driver: "pgx"},
	"postgres/unprepared": { // as with a connection pooler in transaction mode
		backend: testenv.Postgres, driver: "pgx", opts: unprepared, params: "&default_query_exec_mode=exec",
	},
	"postgres/unprepared pq": {
		backend: testenv.Postgres, driver: "postgres", opts: unprepared, params: "&binary_parameters=yes",
	},
	"mysql":                {backend: testenv.MySQL, driver: "mysql"},
	"mysql/read committed": {backend: testenv.MySQL, driver: "mysql", opts: isolation(sql.LevelReadCommitted)},
	"mysql/serializable":   {backend: testenv.MySQL, driver: "mysql", opts: isolation(sql.LevelSerializable)},
	"mysql/found rows": {
		backend: testenv.MySQL, driver: "mysql", params: "&clientFoundRows=true&parseTime=true&loc=Local&time_zone=%27%2B09%3A00%27",
	},
	"mysql/interpolated": {backend: testenv.MySQL, driver: "mysql", params: "&interpolateParams=true"},
	"mariadb":            {backend: testenv.MariaDB, driver: "mysql"},
	"mariadb/found rows": {backend: testenv.MariaDB, driver: "mysql", params: "&clientFoundRows=true"},
}

// sampleMariaDB leaves most tests on MariaDB to `make test-all`, because MySQL runs nearly the same statements. A test of
// what differs names the server itself.
func (s server) sampleMariaDB(t *testing.T) {
	t.Helper()
	if s.backend == testenv.MariaDB {
		testenv.SkipUnlessInThird(t)
	}
}

// onServers runs a test on each server, with the default options.
func onServers(t *testing.T, f func(t *testing.T, s server)) {
	t.Helper()
	for _, name := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers[name].sampleMariaDB(t)
			f(t, servers[name])
		})
	}
}

// everywhere runs f on SQLite and on each kind of server, with the default options.
func everywhere(t *testing.T, f func(*testing.T, *testStore)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		f(t, setup(t))
	})
	for name, s := range servers {
		if len(s.opts) > 0 || s.params != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.sampleMariaDB(t)
			f(t, s.open(t))
		})
	}
}

// isMySQL reports whether the server is MySQL or MariaDB.
func (s server) isMySQL() bool { return s.driver == "mysql" }

// column returns the name of the server in conformance/REPORT.md.
func (s server) column() string {
	return map[string]string{
		"postgres postgres": "PostgreSQL (drivers/sql with pq)", "postgres pgx": "PostgreSQL (drivers/sql with pgx)",
		"mysql mysql": "MySQL", "mariadb mysql": "MariaDB",
	}[string(s.backend)+" "+s.driver]
}

var unprepared = []idemsql.Option{idemsql.WithoutPreparedStatements()}

func isolation(level sql.IsolationLevel) []idemsql.Option {
	return []idemsql.Option{idemsql.WithTxOptions(sql.TxOptions{Isolation: level})}
}

// tables counts the tables. Each test has its own, so that tests can run at the same time.
var tables atomic.Int64

// open creates a table, and returns a store that uses it. The table is dropped when the test ends.
func (s server) open(t testing.TB, opts ...idemsql.Option) *testStore {
	t.Helper()
	// Restore the MySQL client's default, which the DSN from scripts/services overrides.
	dsn := strings.Replace(testenv.Backend(t, s.backend), "parseTime=true", "parseTime=false", 1) + s.params
	table := fmt.Sprintf("%sidem_test_%s_%d", s.tablePrefix, strings.ToLower(newID()[:8]), tables.Add(1))
	b := s.openTable(t, dsn, table, opts...)
	testenv.Must(t, b.Migrate(t.Context()))
	_, err := b.db.ExecContext(t.Context(), "CREATE TABLE "+table+"_effects (id VARCHAR(300) NOT NULL)")
	testenv.Must(t, err)
	t.Cleanup(func() {
		for _, suffix := range []string{"", "_version", "_effects"} {
			_, err := b.db.ExecContext(context.Background(), "DROP TABLE "+table+suffix)
			if err != nil {
				t.Error(err)
			}
		}
	})
	if s.hasTriggers {
		b.addTriggers()
	}
	return b
}

// openTable opens another store on a table, as another process would do.
func (s server) openTable(t testing.TB, dsn, table string, opts ...idemsql.Option) *testStore {
	t.Helper()
	db := s.pool(t, dsn)
	db.SetMaxOpenConns(20)
	t.Cleanup(func() { _ = db.Close() })
	opts = append(s.options(table), opts...)
	store, err := idemsql.New(t.Context(), db, opts...)
	testenv.Must(t, err)
	return &testStore{Store: store, t: t, db: db, path: dsn, table: table, opts: opts}
}

// openWithOneConn opens another store on b's table, with a pool of one connection.
func (s server) openWithOneConn(t *testing.T, b *testStore, opts ...idemsql.Option) *testStore {
	t.Helper()
	other := s.openTable(t, b.path, b.table, opts...)
	other.db.SetMaxOpenConns(1)
	return other
}

// write returns a function that writes an effect in the transaction of its context.
func (b *testStore) write(id string) func(context.Context) error {
	return func(ctx context.Context) error {
		tx, ok := idemsql.Tx(ctx)
		if !ok {
			return errors.New("the context carries no transaction")
		}
		_, err := tx.ExecContext(ctx, tx.Rebind("INSERT INTO "+b.table+"_effects (id) VALUES (?)"), id)
		return err
	}
}

func (b *testStore) count(id string) (n int) {
	b.t.Helper()
	testenv.Must(b.t, b.db.Get(&n, b.db.Rebind("SELECT count(*) FROM "+b.table+"_effects WHERE id = ?"), id))
	return n
}

// pool opens a pool. By default, pgx pings a connection that was idle for a second. pool turns that
// off, because otherwise the number of round trips would depend on the speed of the machine.
func (s server) pool(t testing.TB, dsn string) *sqlx.DB {
	t.Helper()
	if s.clock != nil {
		return poolWithClock(t, s.driver, dsn, s.clock)
	}
	if s.driver != "pgx" {
		db, err := sqlx.Open(s.driver, dsn)
		testenv.Must(t, err)
		return db
	}
	config, err := pgx.ParseConfig(dsn)
	testenv.Must(t, err)
	withoutPings := stdlib.OptionShouldPing(func(context.Context, stdlib.ShouldPingParams) bool { return false })
	return sqlx.NewDb(stdlib.OpenDB(*config, withoutPings), s.driver)
}

// poolWithClock opens a pool whose statements read the given clock.
func poolWithClock(t testing.TB, driverName, dsn string, clock *storeclock.Clock) *sqlx.DB {
	t.Helper()
	plain, err := sql.Open(driverName, dsn)
	testenv.Must(t, err)
	defer plain.Close()
	return sqlx.NewDb(sql.OpenDB(clock.Rewriting(plain.Driver(), dsn)), driverName)
}

// withClock returns s with a new clock for the case of t.
func (s server) withClock(t testing.TB, clocks *storeclock.Clocks) server {
	t.Helper()
	if s.driver != "pgx" {
		s.clock = clocks.New(t)
		return s
	}

	admin := s.pool(t, testenv.Backend(t, s.backend))
	t.Cleanup(func() { _ = admin.Close() })
	s.params += clocks.NewPostgres(t, func(t testing.TB, statements string) {
		t.Helper()
		_, err := admin.Exec(statements)
		testenv.Must(t, err)
	})
	return s
}

func (s server) options(table string) []idemsql.Option {
	return append([]idemsql.Option{idemsql.WithSweep(0), idemsql.WithTable(table)}, s.opts...)
}

func TestConformanceOnServers(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if strings.Contains(name, "/") {
				testenv.SkipUnlessAll(t, "the suite on "+name)
			}
			testenv.Backend(t, s.backend)
			conformance.Run(t, withBatchingPeers(t, s.harness()))
		})
	}
}

func (s server) harness() conformance.Harness {
	var testStores, directs, proxies, clocked sync.Map // by driver
	var clocks storeclock.Clocks
	serverOf := func(d driver.Driver) server {
		withClock, _ := clocked.Load(d)
		return withClock.(server)
	}
	of := func(d driver.Driver) *testStore {
		b, _ := testStores.Load(d)
		return b.(*testStore)
	}
	keep := func(b *testStore) driver.Driver {
		testStores.Store(b.Store, b)
		return b.Store
	}
	fromContext := func(ctx context.Context) (*testStore, error) {
		d, ok := conformance.DriverFrom(ctx)
		if !ok {
			return nil, errors.New("the context carries no driver")
		}
		return of(d), nil
	}
	peer := func(t testing.TB, d driver.Driver) driver.Driver {
		t.Helper()
		return keep(serverOf(d).openTable(t, of(d).path, of(d).table))
	}
	return conformance.Harness{
		Name: s.column(), Report: matrix,
		Open: func(t testing.TB) driver.Driver {
			t.Helper()
			withClock := s.withClock(t, &clocks)
			direct := withClock.open(t)
			b, p := withClock.through(t, direct)
			clocked.Store(b.Store, withClock)
			b.db.SetMaxOpenConns(20)
			directs.Store(b.Store, direct)
			proxies.Store(b.Store, p)
			return keep(b)
		},
		Remote: func(t testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
			t.Helper()
			direct, _ := directs.Load(d)
			b, p := serverOf(d).through(t, direct.(*testStore))
			b.db.SetMaxOpenConns(4)
			return keep(b), p
		},
		Interrupt: func(_ testing.TB, d driver.Driver) {
			p, _ := proxies.Load(d)
			p.(*faults.Proxy).Cut()
		},
		Contains: func(t testing.TB, d driver.Driver, text []byte) bool {
			t.Helper()
			return allstores.TableContains(t, of(d).db, of(d).table, text)
		},
		Peer: peer, Reopen: peer, Skewed: peer, Advance: clocks.Advance,
		Effect: func(ctx context.Context, id string) error {
			b, err := fromContext(ctx)
			if err != nil {
				return err
			}
			tx, ok := idemsql.Tx(ctx)
			if !ok {
				return errors.New("the context carries no transaction")
			}
			_, err = tx.ExecContext(ctx, tx.Rebind("INSERT INTO "+b.table+"_effects (id) VALUES (?)"), id)
			return err
		},
		Effects: func(ctx context.Context, id string) (n int, err error) {
			d, ok := conformance.DriverFrom(ctx)
			if !ok {
				return 0, errors.New("the context carries no driver")
			}
			direct, _ := directs.Load(d)
			b := direct.(*testStore)
			err = b.db.GetContext(ctx, &n, b.db.Rebind("SELECT count(*) FROM "+b.table+"_effects WHERE id = ?"), id)
			return n, err
		},
	}
}
