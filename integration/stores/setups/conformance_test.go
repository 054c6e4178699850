package setups_test

import (
	"context"
	"database/sql"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/production"
	"github.com/idem-go/idem/internal/testenv"
)

// The SQL stores have WithPassiveHooks. Without it, a leased claim waits in the server for a
// transaction of its own process, and loses that time from its lease; see docs/reference/stores.md#sql-databases.
// The random programs run with the option and without it.

// conformancePoolSize keeps the suite below the 400 connections that PostgreSQL allows all packages
// together. The nine contention cases run at once, with four pools each.
const conformancePoolSize = 6

// opener opens a store on a table, or with a prefix.
type opener func(tb testing.TB, dsn, table string) driver.Driver

func TestConformanceWithOtelpgx(t *testing.T) { //nolint:paralleltest // the suite looks for leaked goroutines
	testenv.SkipUnlessAll(t, "it repeats TestConformanceWithOtelsqlOnPostgres")
	conformSQL(t, production.Postgres(t), func(tb testing.TB, dsn, table string) driver.Driver {
		tb.Helper()
		pool := production.PgxPool(tb, dsn+"&pool_max_conns="+strconv.Itoa(conformancePoolSize))
		store, err := idempgx.Open(tb.Context(), pool, idemsql.WithTable(table), idemsql.WithPassiveHooks())
		testenv.Must(tb, err)
		tb.Cleanup(func() { _ = store.Close() })
		return store
	})
}

func TestConformanceWithOtelsqlOnPostgres(t *testing.T) { //nolint:paralleltest // see TestConformanceWithOtelpgx
	testenv.SkipUnlessAll(t, "it repeats the driver's own suite through a tracer")
	d := production.Postgres(t)
	conformSQL(t, d, withOtelsql(d))
}

func TestConformanceWithOtelsqlOnMariaDB(t *testing.T) { //nolint:paralleltest // see TestConformanceWithOtelpgx
	testenv.SkipUnlessAll(t, "it repeats TestConformanceWithOtelsqlOnPostgres")
	d := production.MariaDB(t)
	conformSQL(t, d, withOtelsql(d))
}

func TestConformanceWithRedisotel(t *testing.T) { //nolint:paralleltest // see TestConformanceWithOtelpgx
	testenv.SkipUnlessAll(t, "it repeats TestConformanceWithOtelsqlOnPostgres")
	h, _ := harness(testenv.Backend(t, testenv.Redis), func(testing.TB) string { return testenv.UniqueName() + ":" },
		func(tb testing.TB, dsn, prefix string) driver.Driver {
			tb.Helper()
			options, err := redis.ParseURL(dsn)
			testenv.Must(tb, err)
			// Outcomes of 512 MiB, the default limit, would delay the other tests on this server.
			store, err := idemgoredis.New(production.Redis(tb, options), idemredis.WithPrefix(prefix), idemredis.WithMaxOutcome(18<<20))
			testenv.Must(tb, err)
			return store
		})
	conformance.Run(t, h)
}

func withOtelsql(d *production.Database) opener {
	return func(tb testing.TB, dsn, table string) driver.Driver {
		tb.Helper()
		store, err := idemsql.Open(tb.Context(), d.Open(tb, dsn, conformancePoolSize), idemsql.WithTable(table), idemsql.WithPassiveHooks())
		testenv.Must(tb, err)
		return store
	}
}

var hostAndPort = regexp.MustCompile(`[\w.]+:\d+`)

// harness returns a harness without transactions, and a function that returns the table of one of
// its stores.
func harness(dsn string, newTable func(testing.TB) string, open opener) (h conformance.Harness, tableOf func(driver.Driver) string) {
	var tables sync.Map
	tableOf = func(d driver.Driver) string {
		table, _ := tables.Load(d)
		return table.(string)
	}
	openAt := func(tb testing.TB, dsn, table string) driver.Driver {
		tb.Helper()
		d := open(tb, dsn, table)
		tables.Store(d, table)
		return d
	}

	h.KnownFailures = map[string]string{"lasting/outcomes": "the driver's own tests have the clock for it"}
	h.Open = func(tb testing.TB) driver.Driver {
		tb.Helper()
		return openAt(tb, dsn, newTable(tb))
	}
	h.Peer = func(tb testing.TB, d driver.Driver) driver.Driver {
		tb.Helper()
		return openAt(tb, dsn, tableOf(d))
	}
	h.Remote = func(tb testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
		tb.Helper()
		proxy, err := faults.NewProxy(hostAndPort.FindString(dsn))
		testenv.Must(tb, err)
		tb.Cleanup(func() { _ = proxy.Close() })
		return openAt(tb, hostAndPort.ReplaceAllString(dsn, proxy.Addr()), tableOf(d)), proxy
	}
	return h, tableOf
}

func conformSQL(t *testing.T, d *production.Database, open opener) {
	t.Helper()
	h, tableOf := harness(d.DSN, func(tb testing.TB) string {
		tb.Helper()
		table := d.NewTable(tb)
		d.CreateTable(tb, table+"_effects", "id VARCHAR(100)")
		return table
	}, open)
	effects := func(ctx context.Context) string {
		store, _ := conformance.DriverFrom(ctx)
		return tableOf(store) + "_effects"
	}

	h.Effect = func(ctx context.Context, id string) error {
		insert := d.Admin.Rebind("INSERT INTO " + effects(ctx) + " VALUES (?)")
		if tx, ok := idempgx.Tx(ctx); ok {
			return testenv.ErrorOf(tx.Exec(ctx, insert, id))
		}
		if tx, ok := idemsql.Tx(ctx); ok {
			return testenv.ErrorOf(tx.ExecContext(ctx, insert, id))
		}
		return sql.ErrTxDone
	}
	h.Effects = func(ctx context.Context, id string) (n int, err error) {
		err = d.Admin.GetContext(ctx, &n, d.Admin.Rebind("SELECT count(*) FROM "+effects(ctx)+" WHERE id = ?"), id)
		return n, err
	}
	conformance.Run(t, h)
}
