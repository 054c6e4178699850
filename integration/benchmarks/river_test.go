package benchmarks_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/idem-go/idem/internal/testenv"
)

// contender is one of the ways to do some work with jobs.
type contender struct {
	name    string
	task    task
	traffic *traffic
	rounds  int
}

func (s contender) once() contender {
	s.rounds = 1
	return s
}

// compareWithRiver runs the sides in turns. For each, it reports the median time, and the round
// trips and commits per job. "slowdown" is a side's time divided by River's, so lower is better.
func compareWithRiver(b *testing.B, jobs int, theirs contender, ours ...contender) {
	b.Helper()
	measured := map[string][]float64{}
	measure := func(s contender) {
		timed := s.task()
		trips, commits, began := s.traffic.trips.Load(), s.traffic.commits.Load(), time.Now()
		timed()
		for unit, value := range map[string]float64{
			"-ms":          time.Since(began).Seconds() * 1000,
			"-trips/job":   float64(s.traffic.trips.Load()-trips) / float64(jobs),
			"-commits/job": float64(s.traffic.commits.Load()-commits) / float64(jobs),
		} {
			if value > 0 {
				measured[s.name+unit] = append(measured[s.name+unit], value)
			}
		}
	}

	for b.Loop() {
		for round := range theirs.rounds {
			for _, s := range ours {
				if round < s.rounds {
					measure(s)
				}
			}
			measure(theirs)
		}
	}

	b.ReportMetric(0, "ns/op") // hide the time of all rounds, which means nothing here
	for unit, values := range measured {
		b.ReportMetric(median(values), unit)
	}
	for _, s := range ours {
		b.ReportMetric(median(measured[s.name+"-ms"])/median(measured[theirs.name+"-ms"]), s.name+"-slowdown")
	}
}

// distantRiver is an empty River queue whose server is 1 ms away.
type distantRiver struct {
	pool    *pgxpool.Pool
	schema  string
	traffic traffic
}

func openDistantRiver(b *testing.B) *distantRiver {
	b.Helper()
	near := poolOnNewSchema(b)
	migrator, err := rivermigrate.New(riverpgxv5.New(near), &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
	testenv.Must(b, err)
	testenv.Must(b, testenv.ErrorOf(migrator.Migrate(b.Context(), rivermigrate.DirectionUp, nil)))

	r := &distantRiver{schema: near.Config().ConnConfig.RuntimeParams["search_path"]}
	dsn := r.traffic.distant(b, testenv.Backend(b, testenv.Postgres))
	r.pool, err = pgxpool.New(b.Context(), fmt.Sprint(dsn, "&pool_max_conns=", distantPoolSize, "&search_path=", r.schema))
	testenv.Must(b, err)
	b.Cleanup(r.pool.Close)
	return r
}

func (r *distantRiver) contender(t task) contender {
	return contender{name: "river", task: t, traffic: &r.traffic, rounds: 3}
}

func (r *distantRiver) newClient(b *testing.B, handle jobHandler) *river.Client[pgx.Tx] {
	b.Helper()
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[announceArgs]) error { return handle(ctx, job.Args.ID) }))
	client, err := river.NewClient(riverpgxv5.New(r.pool), &river.Config{
		Logger: slog.New(slog.DiscardHandler), Workers: workers,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: backlogWorkers}},
	})
	testenv.Must(b, err)
	return client
}

func riverJobs(n int) (all []river.InsertManyParams) {
	for _, key := range randomKeys(n) {
		all = append(all, river.InsertManyParams{Args: announceArgs{key}})
	}
	return all
}

func (r *distantRiver) enqueue(b *testing.B, jobs int) task {
	b.Helper()
	ctx, client := b.Context(), r.newClient(b, callProvider)
	return func() func() {
		all := riverJobs(jobs)
		return func() {
			testenv.Must(b, pgx.BeginFunc(ctx, r.pool, func(tx pgx.Tx) error { return testenv.ErrorOf(client.InsertManyTx(ctx, tx, all)) }))
		}
	}
}

func (r *distantRiver) drain(b *testing.B, jobs int, handle jobHandler) task {
	b.Helper()
	ctx := context.WithoutCancel(b.Context())
	return func() func() {
		waiting := newBacklog(jobs)
		client := r.newClient(b, waiting.watch(b, handle))
		testenv.Must(b, testenv.ErrorOf(client.InsertMany(ctx, riverJobs(jobs))))
		testenv.Must(b, testenv.ErrorOf(r.pool.Exec(ctx, "VACUUM ANALYZE river_job")))

		testenv.Must(b, client.Start(ctx))
		<-waiting.started
		return func() {
			<-waiting.done
			testenv.Must(b, client.Stop(ctx))
		}
	}
}
