package brokers_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertest"
	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemriver"
)

// idemriver reads River's private state for resumable steps. These tests run River's own steps in a
// real client, so they fail if a new version renames any of it.

var errBankDown = errors.New("the bank is down")

// transfers is a River client whose only kind of job writes to a ledger.
type transfers struct {
	t      *testing.T
	client *river.Client[pgx.Tx]
	pool   *pgxpool.Pool
	ledger string // the table's name
	events <-chan *river.Event
}

type retryImmediately struct{}

func (retryImmediately) NextRetry(*rivertype.JobRow) time.Time {
	return time.Now().Add(time.Millisecond)
}

// withoutIdem is the guarantee of a client that lacks the middleware.
const withoutIdem idem.Guarantee = 0

func startTransfers(t *testing.T, g idem.Guarantee, work func(context.Context, *transfers) error) *transfers {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	pool, config := riverSchema(t)
	config.MaxAttempts = 3
	config.RetryPolicy = retryImmediately{}

	records := testenv.UniqueName()
	t.Cleanup(func() { testenv.Must(t, testenv.ErrorOf(pool.Exec(ctx, "DROP TABLE "+records))) })
	store, err := idempgx.Open(ctx, pool, idemsql.WithTable(records))
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, store.Close()) })
	x := &transfers{t: t, pool: pool, ledger: config.Schema + ".ledger"}
	testenv.Must(t, testenv.ErrorOf(pool.Exec(ctx, "CREATE TABLE "+x.ledger+" (id serial, entry text)")))
	if g != withoutIdem {
		op, err := idem.New("transfers", store, g, idem.WithLogger(config.Logger))
		testenv.Must(t, err)
		once, err := idemriver.Middleware(op, idemriver.Arg("order"), idem.WithInputFingerprint("EncodedArgs"))
		testenv.Must(t, err)
		config.Middleware = []rivertype.Middleware{once}
	}

	river.AddWorker(config.Workers, river.WorkFunc(func(ctx context.Context, _ *river.Job[chargeArgs]) error { return work(ctx, x) }))
	x.client, err = river.NewClient(riverpgxv5.New(pool), config)
	testenv.Must(t, err)
	x.events, _ = x.client.Subscribe(river.EventKindJobCompleted, river.EventKindJobCancelled, river.EventKindJobFailed)
	testenv.Must(t, x.client.Start(ctx))
	t.Cleanup(func() { testenv.Must(t, x.client.StopAndCancel(ctx)) })
	return x
}

// write adds an entry to the ledger, in idem's transaction if there is one.
func (x *transfers) write(ctx context.Context, entry string) error {
	exec := x.pool.Exec
	if tx, ok := idempgx.Tx(ctx); ok {
		exec = tx.Exec
	}
	return testenv.ErrorOf(exec(ctx, "INSERT INTO "+x.ledger+" (entry) VALUES ($1)", entry))
}

// jobResult is how a job ended, and what the ledger contained by then.
type jobResult struct {
	state     rivertype.JobState
	lastError string
	ledger    string
}

// runJob inserts a job for the one order, and waits until River is done with it.
func (x *transfers) runJob(opts *river.InsertOpts) jobResult {
	x.t.Helper()
	testenv.Must(x.t, testenv.ErrorOf(x.client.Insert(x.t.Context(), chargeArgs{"order-7"}, opts)))
	job := (<-x.events).Job
	for job.FinalizedAt == nil {
		job = (<-x.events).Job
	}

	result := jobResult{state: job.State}
	if len(job.Errors) > 0 {
		result.lastError = job.Errors[len(job.Errors)-1].Error
	}
	query := "SELECT coalesce(string_agg(entry, ' ' ORDER BY id), '') FROM " + x.ledger
	testenv.Must(x.t, x.pool.QueryRow(x.t.Context(), query).Scan(&result.ledger))
	return result
}

// failOnce returns a function that returns err on its first call only.
func failOnce(err error) func() error {
	var once sync.Once
	return func() (result error) {
		once.Do(func() { result = err })
		return result
	}
}

// twoSteps returns a worker that leaves its steps' errors to River. The credit fails whenever
// trouble does.
func twoSteps(trouble func() error) func(context.Context, *transfers) error {
	return func(ctx context.Context, x *transfers) error {
		river.ResumableStep(ctx, "debit", nil, func(ctx context.Context) error { return x.write(ctx, "debit") })
		river.ResumableStep(ctx, "credit", nil, func(ctx context.Context) error {
			if err := trouble(); err != nil {
				return err
			}
			return x.write(ctx, "credit")
		})
		return nil
	}
}

// stepWithCursor is like twoSteps, but makes both entries in one step.
func stepWithCursor(trouble func() error) func(context.Context, *transfers) error {
	return func(ctx context.Context, x *transfers) error {
		river.ResumableStepCursor(ctx, "entries", nil, func(ctx context.Context, debited bool) error {
			if !debited {
				if err := errors.Join(x.write(ctx, "debit"), river.ResumableSetCursor(ctx, true)); err != nil {
					return err
				}
			}
			if err := trouble(); err != nil {
				return err
			}
			return x.write(ctx, "credit")
		})
		return nil
	}
}

var workersWithSteps = map[string]func(trouble func() error) func(context.Context, *transfers) error{"steps": twoSteps, "cursor": stepWithCursor}

func noTrouble() error { return nil }

func TestRiverStepsUnderAtLeastOnceEndAsTheyDoWithoutIdem(t *testing.T) {
	t.Parallel()
	for worker, newWorker := range workersWithSteps {
		for name, c := range map[string]struct {
			newTrouble func() func() error
			wantLedger string
		}{
			"one failure":     {func() func() error { return failOnce(errBankDown) }, "debit credit"},
			"snooze":          {func() func() error { return failOnce(river.JobSnooze(0)) }, "debit credit"},
			"cancellation":    {func() func() error { return failOnce(river.JobCancel(errBankDown)) }, "debit"},
			"lasting failure": {func() func() error { return func() error { return errBankDown } }, "debit"},
		} {
			t.Run(worker+"/"+name, func(t *testing.T) {
				t.Parallel()
				want := startTransfers(t, withoutIdem, newWorker(c.newTrouble())).runJob(nil)
				got := startTransfers(t, idem.AtLeastOnce, newWorker(c.newTrouble())).runJob(nil)
				if got != want || got.ledger != c.wantLedger {
					t.Errorf("got %+v, want %+v with the ledger %q", got, want, c.wantLedger)
				}
			})
		}
	}
}

func TestRiverJobWhoseStepsAllFinishedIsNotRepeated(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			x := startTransfers(t, g, twoSteps(noTrouble))
			for range 2 {
				if got, want := x.runJob(nil), (jobResult{state: rivertype.JobStateCompleted, ledger: "debit credit"}); got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
			}
		})
	}
}

func TestRiverStepThatFailsUnderAtMostOnceLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]error{"failure": errBankDown, "snooze": river.JobSnooze(0)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := startTransfers(t, idem.AtMostOnce, twoSteps(failOnce(trouble)))
			if got := x.runJob(nil); got.state != rivertype.JobStateCancelled || got.ledger != "debit" || !strings.Contains(got.lastError, trouble.Error()) {
				t.Errorf("got %+v, want a job that was canceled with the step's error after one debit", got)
			}
			if got := x.runJob(nil); got.ledger != "debit" {
				t.Errorf("after a duplicate, got %+v, want no more entries", got)
			}
		})
	}
}

func TestRiverJobThatSkipsEveryStepDoesNotUseUpItsKey(t *testing.T) {
	t.Parallel()
	x := startTransfers(t, idem.AtLeastOnce, twoSteps(noTrouble))
	renamed := rivertest.ResumableStepAfter(&river.InsertOpts{}, "a step of the previous version")
	if got := x.runJob(renamed); got.state != rivertype.JobStateDiscarded || !strings.Contains(got.lastError, "not found") {
		t.Errorf("got %+v, want River's error about the missing step", got)
	}
	if got := x.runJob(nil); got.state != rivertype.JobStateCompleted || got.ledger != "debit credit" {
		t.Errorf("after inserting the job again, got %+v, want both entries", got)
	}
}

func TestRiverNeverSkipsAStepThatExactlyOnceRolledBack(t *testing.T) {
	t.Parallel()
	for worker, newWorker := range workersWithSteps {
		// If the worker returns an error itself, idem learns of the checkpoint only from the next
		// attempt's metadata.
		for _, returnsError := range []bool{false, true} {
			t.Run(fmt.Sprint(worker, ", worker returns the error: ", returnsError), func(t *testing.T) {
				t.Parallel()
				work := newWorker(failOnce(errBankDown))
				workerErr := noTrouble
				if returnsError {
					workerErr = failOnce(errBankDown)
				}
				x := startTransfers(t, idem.ExactlyOnce, func(ctx context.Context, x *transfers) error { return errors.Join(work(ctx, x), workerErr()) })

				got := x.runJob(nil)
				if got.state != rivertype.JobStateCancelled || got.ledger != "" || !strings.Contains(got.lastError, "remove the steps") {
					t.Errorf("got %+v, want a canceled job with advice, and an empty ledger", got)
				}
				if !returnsError && !strings.Contains(got.lastError, errBankDown.Error()) {
					t.Errorf("got the error %q, want it to include the step's", got.lastError)
				}
				if got := x.runJob(nil); got.state != rivertype.JobStateCompleted || got.ledger != "debit credit" {
					t.Errorf("after inserting the job again, got %+v, want both entries", got)
				}
			})
		}
	}
}
