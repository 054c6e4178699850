package idempgx_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

func TestAHookOfThePoolSeesTheContextOfEachCall(t *testing.T) {
	t.Parallel()
	type tenant struct{}
	ctx := context.WithValue(t.Context(), tenant{}, "acme")
	config := newShop(t).pool.Config()
	config.BeforeAcquire = func(ctx context.Context, _ *pgx.Conn) bool { //nolint:staticcheck,nolintlint // old versions have no other
		if got := ctx.Value(tenant{}); got != "acme" {
			t.Errorf("got the tenant %v, want acme", got)
		}
		return true
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	testenv.Must(t, err)
	defer pool.Close()
	store, err := idempgx.New(ctx, pool)
	testenv.Must(t, err)
	defer func() { _ = store.Close() }()
	op, err := idem.New("payments", store, idem.AtLeastOnce)
	testenv.Must(t, err)

	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() {
			if err := idem.Do(ctx, strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// strictTracer panics if the context has no ID of a request.
type strictTracer struct{ panics *atomic.Int32 }

func (s strictTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	if ctx.Value(s) == nil {
		s.panics.Add(1)
		panic("no request")
	}
	return ctx
}

func (strictTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestTracerGetsTheContextOfEachCallAndItsPanicReachesTheCaller(t *testing.T) {
	t.Parallel()
	tracer := strictTracer{new(atomic.Int32)}
	ctx := context.WithValue(t.Context(), tracer, "request-7")
	config := newShop(t).pool.Config()
	config.ConnConfig.Tracer = tracer
	config.MaxConns = 1
	pool, err := pgxpool.NewWithConfig(ctx, config)
	testenv.Must(t, err)
	defer pool.Close()
	store, err := idempgx.New(new(batch.Probe).Into(ctx), pool, idemsql.WithSweep(0))
	testenv.Must(t, err)
	defer func() { _ = store.Close() }()
	op, err := idem.New("payments", store, idem.AtMostOnce)
	testenv.Must(t, err)

	for i := range 5 {
		testenv.Must(t, idem.Do(ctx, strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)))
	}
	if got := tracer.panics.Load(); got != 0 {
		t.Errorf("got %d panics, want none", got)
	}

	func() {
		defer func() {
			if cause := recover(); cause != "no request" {
				t.Errorf("without a request, got the panic %v, want that of the tracer", cause)
			}
		}()
		_ = idem.Do(t.Context(), "anonymous", func(context.Context) error { return nil }, idem.On(op))
	}()
	testenv.Must(t, idem.Do(ctx, "after the panic", func(context.Context) error { return nil }, idem.On(op)))
}
