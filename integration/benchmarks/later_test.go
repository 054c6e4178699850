package benchmarks_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkLater compares idem.Later with River's InsertTx. A caller stores a call in an
// ExactlyOnce transaction, and waits until it has started. River has the shortest pause between two
// fetches that it accepts.
func BenchmarkLater(b *testing.B) {
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint(callers, " callers"), func(b *testing.B) {
			pool := poolOnNewSchema(b)
			store, err := idempgx.Open(b.Context(), pool)
			testenv.Must(b, err)
			b.Cleanup(func() { _ = store.Close() })
			orders, events := stores.Operation(b, "orders", store, idem.ExactlyOnce), stores.Operation(b, "events", store, idem.AtLeastOnce)

			ours, theirs := &outbox{orders: orders}, &outbox{orders: orders}
			ours.store, err = idem.Later(events, "announce", idem.KeyOf(strings.Clone), ours.run)
			testenv.Must(b, err)
			theirs.store = startRiver(b, pool, theirs.run)

			compareTurns(b, callers, ours.call, theirs.call)
			b.ReportMetric(median(ours.storing), "store-µs")
			b.ReportMetric(median(theirs.storing), "their-store-µs")
			b.ReportMetric(median(ours.starting), "start-µs")
			b.ReportMetric(median(theirs.starting), "their-start-µs")
			testenv.Must(b, events.Drain(b.Context()))
		})
	}
}

// outbox is one of the two sides.
type outbox struct {
	orders  *idem.Operation
	store   func(ctx context.Context, id string) error
	started sync.Map // a chan time.Time for each ID

	mu                sync.Mutex
	storing, starting []float64 // in µs: inside the transaction, and from its commit to the start
}

var lastEvent atomic.Int64

func (o *outbox) call(ctx context.Context) error {
	id, started := strconv.FormatInt(lastEvent.Add(1), 10), make(chan time.Time, 1)
	o.started.Store(id, started)

	var committed time.Time
	var storing time.Duration
	err := idem.Do(ctx, id, func(ctx context.Context) error {
		if err := idem.AfterCommit(ctx, func(context.Context) { committed = time.Now() }); err != nil {
			return err
		}
		began := time.Now()
		defer func() { storing = time.Since(began) }()
		return o.store(ctx, id)
	}, idem.On(o.orders))
	if err != nil {
		return err
	}

	starting := (<-started).Sub(committed)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.storing, o.starting = append(o.storing, float64(storing.Microseconds())), append(o.starting, float64(starting.Microseconds()))
	return nil
}

func (o *outbox) run(_ context.Context, id string) error {
	if started, ok := o.started.LoadAndDelete(id); ok {
		started.(chan time.Time) <- time.Now()
	}
	return nil
}

func poolOnNewSchema(b *testing.B) *pgxpool.Pool {
	b.Helper()
	ctx, schema := context.WithoutCancel(b.Context()), testenv.UniqueName()
	pool, err := pgxpool.New(ctx, testenv.Backend(b, testenv.Postgres)+"&pool_max_conns=20&search_path="+schema)
	testenv.Must(b, err)
	b.Cleanup(pool.Close)
	_, err = pool.Exec(ctx, "CREATE SCHEMA "+schema)
	testenv.Must(b, err)
	b.Cleanup(func() { _, _ = pool.Exec(ctx, "DROP SCHEMA "+schema+" CASCADE") })
	return pool
}

type announceArgs struct {
	ID string `json:"id"`
}

func (announceArgs) Kind() string { return "announce" }

// startRiver starts a client whose jobs call run. It returns the function that inserts a job in the
// transaction of ctx.
func startRiver(b *testing.B, pool *pgxpool.Pool, run func(context.Context, string) error) func(context.Context, string) error {
	b.Helper()
	ctx, silent := context.WithoutCancel(b.Context()), slog.New(slog.DiscardHandler)
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: silent})
	testenv.Must(b, err)
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	testenv.Must(b, err)

	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[announceArgs]) error { return run(ctx, job.Args.ID) }))
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Logger: silent, Workers: workers, FetchCooldown: river.FetchCooldownMin,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 64}},
	})
	testenv.Must(b, err)
	testenv.Must(b, client.Start(ctx))
	b.Cleanup(func() { testenv.Must(b, client.Stop(ctx)) })

	return func(ctx context.Context, id string) error {
		_, err := idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (bool, error) {
			_, err := client.InsertTx(ctx, tx, announceArgs{id}, nil)
			return true, err
		})(ctx)
		return err
	}
}
