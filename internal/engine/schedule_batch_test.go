package engine_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// jobTable inserts all of a batch's jobs with one statement, except those whose keys begin with
// "large". A statement fails if one of its keys ends with "cut".
type jobTable struct {
	*database

	rows       map[string]driver.ClaimResult
	statements []string // the keys in each
	runs       atomic.Int64
}

func newJobTable(t *testing.T) *jobTable {
	t.Helper()
	halfStored := driver.ClaimResult{Decision: driver.DecisionInFlight}
	return &jobTable{database: newDatabase(t), rows: map[string]driver.ClaimResult{"half-stored": halfStored}}
}

func (j *jobTable) Schedule(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if jobs := batch.JobsIn(ctx); jobs != nil && !strings.HasPrefix(p.Key.ID, "large") {
		jobs.Defer(j, &p, j.insert)
		return driver.ClaimResult{Decision: driver.DecisionClaimed}, nil
	}
	results, err := j.insert(ctx, []driver.ClaimParams{p})
	return results[0], err
}

func (j *jobTable) insert(ctx context.Context, jobs []driver.ClaimParams) (results []driver.ClaimResult, err error) {
	keys := make([]string, len(jobs))
	for i, p := range jobs {
		keys[i] = p.Key.ID
		if strings.HasSuffix(p.Key.ID, "cut") {
			err = spy.ErrCut
		}
		row, exists := j.rows[p.Key.ID]
		if !exists {
			row.Decision = driver.DecisionClaimed
			j.rows[p.Key.ID] = driver.ClaimResult{Decision: driver.DecisionInFlight, Fingerprint: p.Fingerprint, Input: p.Input}
			_, _ = engine.Reschedule(ctx, j.Store, p.Key, p.Input) // the memory store doesn't fail
		}
		results = append(results, row)
	}
	j.statements = append(j.statements, strings.Join(keys, " "))
	return results, err
}

// newBatch returns a function that enqueues payouts such as "ann=5", whose key is the name.
func (j *jobTable) newBatch(t *testing.T, op *idem.Operation) func(context.Context, []string) error {
	t.Helper()
	key := idem.KeyOf(func(payout string) string { return strings.Split(payout, "=")[0] })
	enqueue, err := idem.LaterBatch(op, "payout", key, func(context.Context, string) error {
		j.runs.Add(1)
		return nil
	}, idem.WithInputFingerprint())
	testenv.Must(t, err)
	return enqueue
}

func TestBatchSharesAStatementButTreatsEachJobAsIfItCameAlone(t *testing.T) {
	t.Parallel()
	type list = []string
	for name, row := range map[string]struct {
		payouts, statements list
		want                error
	}{
		"new jobs":                      {list{"cy", "ann", "bob"}, list{"ann bob cy"}, nil},
		"a job that can't share":        {list{"large", "ann"}, list{"large", "ann"}, nil},
		"a stored job":                  {list{"ann", "stored=5"}, list{"ann stored"}, nil},
		"another job for a stored key":  {list{"ann", "stored=9"}, list{"ann stored", "stored"}, idem.ErrMismatch},
		"the same job twice":            {list{"ann=5", "bob", "ann=5"}, list{"ann bob", "ann"}, nil},
		"two jobs with one key":         {list{"ann=5", "ann=9"}, list{"ann", "ann"}, idem.ErrMismatch},
		"a mismatch before a duplicate": {list{"ann=5", "ann=9", "bob", "bob"}, list{"ann bob", "ann", "bob"}, idem.ErrMismatch},
		"a job that may yet fail":       {list{"ann", "half-stored"}, list{"ann half-stored", "half-stored"}, idem.ErrInProgress},
		"the shared statement fails":    {list{"ann", "cut"}, list{"ann cut"}, idem.ErrStore},
		"a separate statement fails":    {list{"ann", "large-cut"}, list{"large-cut"}, idem.ErrStore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				table := newJobTable(t)
				enqueue := table.newBatch(t, operationOn(t, table, idem.AtLeastOnce))
				testenv.Must(t, enqueue(table.begin(t.Context()), list{"stored=5"}))
				table.statements = nil

				wantMatch(t, enqueue(table.begin(t.Context()), row.payouts), row.want)
				if len(table.statements) > len(row.statements) { // it asks again while it waits for another call
					table.statements = slices.Compact(table.statements)
				}
				if !slices.Equal(table.statements, row.statements) {
					t.Errorf("got the statements %q, want %q", table.statements, row.statements)
				}
			})
		})
	}
}

func TestBatchStartsItsJobsWithOrWithoutATransaction(t *testing.T) {
	t.Parallel()
	for guarantee, statements := range map[idem.Guarantee]int{idem.AtLeastOnce: 0, idem.ExactlyOnce: 1} {
		synctest.Test(t, func(t *testing.T) {
			table := newJobTable(t)
			jobs := operationOn(t, table, idem.AtLeastOnce)
			enqueue := table.newBatch(t, jobs)
			testenv.Must(t, call(t.Context(), operationOn(t, table, guarantee), func(ctx context.Context) error {
				return enqueue(ctx, []string{"ann", "bob"})
			}))
			testenv.Must(t, jobs.Drain(t.Context()))
			wantEqual(t, "statements in a transaction", len(table.statements), statements)
			wantEqual(t, "runs", table.runs.Load(), 2)
		})
	}
}

func TestBatchIsRefusedIfItsStoreCannotJoinTheTransaction(t *testing.T) {
	t.Parallel()
	table := newJobTable(t)
	enqueue := table.newBatch(t, operationOn(t, table.database, idem.AtLeastOnce))
	testenv.WantMessage(t, enqueue(table.begin(t.Context()), []string{"ann", "bob"}), "cannot join the current transaction")
}

func TestBatchOfOneJobCostsOneStatementEvenIfItIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := newJobTable(t)
		enqueue := table.newBatch(t, operationOn(t, table, idem.AtLeastOnce))
		testenv.Must(t, enqueue(table.begin(t.Context()), []string{"ann=5"}))
		wantMatch(t, enqueue(table.begin(t.Context()), []string{"ann=9"}), idem.ErrMismatch)
		wantEqual(t, "statements", len(table.statements), 2)
	})
}
