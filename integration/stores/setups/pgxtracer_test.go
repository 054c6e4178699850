package setups_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/production"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
)

// gauge is a tracer that knows no batches. It counts commits, and the connections that are held.
type gauge struct{ commits, held atomic.Int64 }

func (g *gauge) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if strings.EqualFold(data.SQL, "commit") {
		g.commits.Add(1)
	}
	return ctx
}

func (*gauge) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (*gauge) TraceAcquireStart(ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	return ctx
}

func (g *gauge) TraceAcquireEnd(_ context.Context, _ *pgxpool.Pool, data pgxpool.TraceAcquireEndData) {
	if data.Err == nil {
		g.held.Add(1)
	}
}

func (g *gauge) TraceRelease(*pgxpool.Pool, pgxpool.TraceReleaseData) { g.held.Add(-1) }

// tracedOrders returns an ExactlyOnce operation on a pool with the tracer.
func tracedOrders(t *testing.T, tracer pgx.QueryTracer) (*idem.Operation, *pgxpool.Pool) {
	t.Helper()
	place := allstores.NewPlace(t, testenv.Postgres)
	config, err := pgxpool.ParseConfig(place.DSN)
	testenv.Must(t, err)
	config.ConnConfig.Tracer = tracer
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)

	store, err := idempgx.Open(t.Context(), pool, idemsql.WithTable(place.Table), idemsql.WithSweep(0))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = store.Close() })
	return fixtures.Operation(t, "orders", store, idem.ExactlyOnce), pool
}

func TestTracerWithoutBatchesSeesTheCommitWhereverItIs(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(pgx.QueryTracer) pgx.QueryTracer{
		"alone":               func(g pgx.QueryTracer) pgx.QueryTracer { return g },
		"in a multitracer":    func(g pgx.QueryTracer) pgx.QueryTracer { return multitracer.New(g) },
		"in two multitracers": func(g pgx.QueryTracer) pgx.QueryTracer { return multitracer.New(multitracer.New(g)) },
	} {
		g := new(gauge)
		op, _ := tracedOrders(t, wrap(g))
		before := g.commits.Load()
		testenv.Must(t, idem.Do(t.Context(), "order-7", func(context.Context) error { return nil }, idem.On(op)))
		if got := g.commits.Load() - before; got != 1 {
			t.Errorf("%s: the tracer has seen %d commits, want 1", name, got)
		}
	}
}

func TestTracerSeesTheReleaseOfABrokenConnection(t *testing.T) {
	t.Parallel()
	g := new(gauge)
	op, pool := tracedOrders(t, g)
	_, err := idem.Execute(t.Context(), "order-7", idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (bool, error) {
		testenv.Must(t, tx.Conn().Close(ctx))
		return false, idem.Permanent(context.Canceled)
	}), idem.On(op))
	if err == nil {
		t.Fatal("got a success on a closed connection")
	}

	pool.Close() // waits for the connections that are held
	if got := g.held.Load(); got != 0 {
		t.Errorf("the tracer counts %d held connections, want 0", got)
	}
}

// If another process migrates and runs Resume, this one borrows every connection with a span.
func TestJobsStartAtOnceIfEveryRequestHasASpan(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Postgres)
	ctx, span := production.Traces.Tracer("test").Start(t.Context(), "request")
	defer span.End()
	store, err := idempgx.Open(ctx, production.PgxPool(t, place.DSN), idemsql.WithTable(place.Table), idemsql.WithSweep(0))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = store.Close() })
	op := fixtures.Operation(t, "events", store, idem.AtLeastOnce)
	runs := 0
	announce, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		runs++
		return nil
	})
	testenv.Must(t, err)

	testenv.Must(t, errors.Join(announce(ctx, "order-7"), op.Drain(t.Context())))
	if runs != 1 {
		t.Errorf("the job ran %d times without Resume, want once", runs)
	}
}
