package setups_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/production"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkTracedBatches counts the round trips of 3,200 first calls by 64 callers.
func BenchmarkTracedBatches(b *testing.B) {
	untraced := func(tb testing.TB, dsn string) *pgxpool.Pool {
		tb.Helper()
		pool, err := pgxpool.New(tb.Context(), dsn)
		testenv.Must(tb, err)
		tb.Cleanup(pool.Close)
		return pool
	}
	b.Run("untraced", func(b *testing.B) { countRoundTrips(b, untraced) })
	b.Run("otelpgx", func(b *testing.B) { countRoundTrips(b, production.PgxPool) })
	b.Run("otelpgx and WithPassiveHooks", func(b *testing.B) { countRoundTrips(b, production.PgxPool, idemsql.WithPassiveHooks()) })
}

func countRoundTrips(b *testing.B, newPool func(testing.TB, string) *pgxpool.Pool, opts ...idemsql.Option) {
	b.Helper()
	const callers, calls = 64, 50
	place := allstores.NewPlace(b, testenv.Postgres)
	proxy, err := faults.NewProxy(hostAndPort.FindString(place.DSN))
	testenv.Must(b, err)
	b.Cleanup(func() { _ = proxy.Close() })

	pool := newPool(b, hostAndPort.ReplaceAllString(place.DSN, proxy.Addr())+"&pool_max_conns=20")
	store, err := idempgx.Open(b.Context(), pool, append(opts, idemsql.WithTable(place.Table), idemsql.WithSweep(0))...)
	testenv.Must(b, err)
	b.Cleanup(func() { _ = store.Close() })
	op := fixtures.Operation(b, "payments", store, idem.AtLeastOnce)
	ctx, span := production.Traces.Tracer("benchmark").Start(b.Context(), "requests")
	defer span.End()

	before := proxy.RoundTrips()
	for b.Loop() {
		var all sync.WaitGroup
		for range callers {
			prefix := testenv.UniqueName()
			all.Go(func() {
				for i := range calls {
					if err := idem.Do(ctx, prefix+strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		all.Wait()
	}
	b.ReportMetric(float64(proxy.RoundTrips()-before)/float64(b.N), "round-trips/op")
}
