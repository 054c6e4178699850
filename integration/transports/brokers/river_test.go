package brokers_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemriver"
)

type chargeArgs struct {
	Order string `json:"order"`
}

func (chargeArgs) Kind() string { return "charge" }

// riverSchema creates River's tables in a new schema, and returns the configuration of a client for
// it.
func riverSchema(t *testing.T) (*pgxpool.Pool, *river.Config) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	pool, err := pgxpool.New(ctx, testenv.Backend(t, testenv.Postgres))
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	config := &river.Config{
		Schema: testenv.UniqueName(), Logger: slog.New(slog.DiscardHandler), Workers: river.NewWorkers(),
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 1}},
	}
	_, err = pool.Exec(ctx, "CREATE SCHEMA "+config.Schema)
	testenv.Must(t, err)
	t.Cleanup(func() { _, _ = pool.Exec(ctx, "DROP SCHEMA "+config.Schema+" CASCADE") })
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Schema: config.Schema, Logger: config.Logger})
	testenv.Must(t, err)
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	testenv.Must(t, err)
	return pool, config
}

// runJob runs one job in a River client, behind the operation unless it is nil. It returns the
// events of the job.
func runJob(t *testing.T, op *idem.Operation, work func(context.Context, *river.Job[chargeArgs]) error) <-chan *river.Event {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	pool, config := riverSchema(t)
	if op != nil {
		once, err := idemriver.Middleware(op, idemriver.Arg("order"), idem.WithInputFingerprint("EncodedArgs"))
		testenv.Must(t, err)
		config.Middleware = []rivertype.Middleware{once}
	}
	river.AddWorker(config.Workers, river.WorkFunc(work))
	client, err := river.NewClient(riverpgxv5.New(pool), config)
	testenv.Must(t, err)
	events, _ := client.Subscribe(river.EventKindJobSnoozed, river.EventKindJobCompleted, river.EventKindJobCancelled, river.EventKindJobFailed)
	_, err = client.Insert(ctx, chargeArgs{"order-7"}, nil)
	testenv.Must(t, errors.Join(err, client.Start(ctx)))
	t.Cleanup(func() { testenv.Must(t, client.StopAndCancel(ctx)) })
	return events
}

func TestRiverJobThatSnoozesRunsAgain(t *testing.T) {
	t.Parallel()
	for name, op := range map[string]*idem.Operation{
		"unwrapped":  nil,
		"AtMostOnce": stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce),
	} {
		var runs atomic.Int32
		events := runJob(t, op, func(context.Context, *river.Job[chargeArgs]) error {
			if runs.Add(1) == 1 {
				return river.JobSnooze(0)
			}
			return nil
		})
		for _, want := range []river.EventKind{river.EventKindJobSnoozed, river.EventKindJobCompleted} {
			if got := (<-events).Kind; got != want {
				t.Fatalf("%s: got %s, want %s", name, got, want)
			}
		}
		if got := runs.Load(); got != 2 {
			t.Errorf("%s: got %d runs, want 2", name, got)
		}
	}
}

func TestRiverJobIsSnoozedWhileTheStoreFails(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", outage.Of(stores.Memory(t), 1), idem.AtLeastOnce)
	got := <-runJob(t, op, func(context.Context, *river.Job[chargeArgs]) error { return nil })
	if got.Kind != river.EventKindJobSnoozed || got.Job.Attempt != 0 {
		t.Errorf("got %s after %d attempts, want a snoozed job that has used none", got.Kind, got.Job.Attempt)
	}
}
