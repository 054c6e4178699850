package idempgx_test

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

type opener func(tb testing.TB, url, table string) driver.Driver

func openNative(tb testing.TB, url, table string) driver.Driver {
	tb.Helper()
	return openStore(tb, newPool(tb, url+"&pool_max_conns=20"), idemsql.WithTable(table))
}

func openStandard(tb testing.TB, url, table string) driver.Driver {
	tb.Helper()
	db, err := sql.Open("pgx", url)
	testenv.Must(tb, err)
	tb.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(10)
	store, err := idemsql.Open(tb.Context(), db, idemsql.WithTable(table))
	testenv.Must(tb, err)
	return store
}

func TestConformance(t *testing.T) { //nolint:paralleltest // the suite looks for leaked goroutines
	conform(t, testenv.Backend(t, testenv.Postgres), openNative, openNative)
}

func TestConformanceWithAPeerOnDatabaseSQL(t *testing.T) { //nolint:paralleltest // see TestConformance
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	conform(t, testenv.Backend(t, testenv.Postgres), openNative, openStandard)
}

func TestConformanceThroughPgBouncer(t *testing.T) { //nolint:paralleltest // see TestConformance
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	conform(t, testenv.Backend(t, testenv.PgBouncer)+"&default_query_exec_mode=exec", openNative, openNative)
}

func TestConformanceInBatches(t *testing.T) { //nolint:paralleltest // see TestConformance
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	force := testenv.ForceBatches(t)
	open := func(tb testing.TB, url, table string) driver.Driver {
		tb.Helper()
		return openNative(force(tb), url, table)
	}
	conform(t, testenv.Backend(t, testenv.Postgres), open, open)
}

func conform(t *testing.T, url string, open, openPeer opener) {
	t.Helper()
	admin := newPool(t, url)
	var tables sync.Map
	tableOf := func(d driver.Driver) string {
		table, _ := tables.Load(d)
		return table.(string)
	}
	effects := func(ctx context.Context) string {
		d, _ := conformance.DriverFrom(ctx)
		return tableOf(d) + "_effects"
	}
	peer := func(tb testing.TB, d driver.Driver) driver.Driver {
		tb.Helper()
		other := openPeer(tb, url, tableOf(d))
		tables.Store(other, tableOf(d))
		return other
	}

	conformance.Run(t, conformance.Harness{
		Open: func(tb testing.TB) driver.Driver {
			tb.Helper()
			table := testenv.UniqueName()
			exec(tb, admin, "CREATE TABLE "+table+"_effects (id text)")
			tb.Cleanup(func() { exec(tb, admin, "DROP TABLE IF EXISTS "+table+", "+table+"_version, "+table+"_effects") })
			d := open(tb, url, table)
			tables.Store(d, table)
			return d
		},
		Peer: peer, Skewed: peer,
		Remote: func(tb testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
			tb.Helper()
			_, rest, _ := strings.Cut(url, "@")
			addr, _, _ := strings.Cut(rest, "/")
			proxy, err := faults.NewProxy(addr)
			testenv.Must(tb, err)
			tb.Cleanup(func() { _ = proxy.Close() })
			return open(tb, strings.Replace(url, addr, proxy.Addr(), 1), tableOf(d)), proxy
		},
		Effect: func(ctx context.Context, id string) error {
			insert := "INSERT INTO " + effects(ctx) + " VALUES ($1)"
			if tx, ok := idempgx.Tx(ctx); ok {
				_, err := tx.Exec(ctx, insert, id)
				return err
			}
			tx, _ := idemsql.Tx(ctx)
			_, err := tx.ExecContext(ctx, insert, id)
			return err
		},
		Effects: func(ctx context.Context, id string) (n int, err error) {
			err = admin.QueryRow(ctx, "SELECT count(*) FROM "+effects(ctx)+" WHERE id = $1", id).Scan(&n)
			return n, err
		},
	})
}
