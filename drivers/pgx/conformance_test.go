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
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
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
	url := testenv.Backend(t, testenv.PgBouncer) + "&default_query_exec_mode=exec"
	conformance.Run(t, harness(t, url, nil, openNative, openNative)) // PgBouncer rejects the search path that a clock needs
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

// place is where the store of a case keeps its records.
type place struct {
	url, table string
	proxy      *faults.Proxy // between the store that Open returned and the server
}

// throughProxy returns a URL that reaches the same database through a new proxy.
func throughProxy(tb testing.TB, url string) (string, *faults.Proxy) {
	tb.Helper()
	_, rest, _ := strings.Cut(url, "@")
	addr, _, _ := strings.Cut(rest, "/")
	proxy, err := faults.NewProxy(addr)
	testenv.Must(tb, err)
	tb.Cleanup(func() { _ = proxy.Close() })
	return strings.Replace(url, addr, proxy.Addr(), 1), proxy
}

func conform(t *testing.T, url string, open, openPeer opener) {
	t.Helper()
	conformance.Run(t, harness(t, url, new(storeclock.Clocks), open, openPeer))
}

// harness returns a harness that can advance the clock unless clocks is nil.
func harness(t *testing.T, url string, clocks *storeclock.Clocks, open, openPeer opener) conformance.Harness {
	t.Helper()
	admin := newPool(t, url)
	var places sync.Map // by driver
	placeOf := func(d driver.Driver) place {
		p, _ := places.Load(d)
		return p.(place)
	}
	effects := func(ctx context.Context) string {
		d, _ := conformance.DriverFrom(ctx)
		return placeOf(d).table + "_effects"
	}
	peer := func(tb testing.TB, d driver.Driver) driver.Driver {
		tb.Helper()
		other := openPeer(tb, placeOf(d).url, placeOf(d).table)
		places.Store(other, placeOf(d))
		return other
	}

	h := conformance.Harness{
		Open: func(tb testing.TB) driver.Driver {
			tb.Helper()
			p := place{url: url, table: testenv.UniqueName()}
			if clocks != nil {
				p.url += clocks.NewPostgres(tb, func(tb testing.TB, statements string) {
					tb.Helper()
					exec(tb, admin, statements)
				})
			}
			exec(tb, admin, "CREATE TABLE "+p.table+"_effects (id text)")
			tb.Cleanup(func() { exec(tb, admin, "DROP TABLE IF EXISTS "+p.table+", "+p.table+"_version, "+p.table+"_effects") })

			proxied, proxy := throughProxy(tb, p.url)
			p.proxy = proxy
			d := open(tb, proxied, p.table)
			places.Store(d, p)
			return d
		},
		Peer: peer, Reopen: peer, Skewed: peer,
		Interrupt: func(_ testing.TB, d driver.Driver) { placeOf(d).proxy.Cut() },
		Remote: func(tb testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
			tb.Helper()
			proxied, proxy := throughProxy(tb, placeOf(d).url)
			return open(tb, proxied, placeOf(d).table), proxy
		},
		Contains: func(tb testing.TB, d driver.Driver, text []byte) (found bool) {
			tb.Helper()
			query := "SELECT EXISTS (SELECT FROM " + placeOf(d).table + " WHERE position(CAST($1 AS bytea) IN outcome) > 0)"
			testenv.Must(tb, admin.QueryRow(tb.Context(), query, text).Scan(&found))
			return found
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
	}
	if clocks != nil {
		h.Advance = clocks.Advance
	} else {
		h.KnownFailures = map[string]string{"lasting/outcomes": "TestConformance has the clock for it"}
	}
	return h
}
