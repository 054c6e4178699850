package tests_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// renewal is a job's input.
type renewal struct{ ID, Note string }

func renewals(n int) (all []renewal) {
	for i := range n {
		all = append(all, renewal{ID: strconv.Itoa(i)})
	}
	return all
}

// billing is an operation with one job handler.
type billing struct {
	*testStore

	op      *idem.Operation
	enqueue func(context.Context, []renewal) error

	mu   sync.Mutex
	runs map[renewal]int
}

// newBilling counts the runs of a handler that calls work, which may be nil.
func newBilling(b *testStore, work func(context.Context) error, opts ...idem.WrapOption) *billing {
	b.t.Helper()
	q := &billing{testStore: b, op: stores.Operation(b.t, "billing", b.Store, idem.AtLeastOnce), runs: map[renewal]int{}}
	var err error
	q.enqueue, err = idem.LaterBatch(q.op, "renew", idem.KeyOf(func(r renewal) string { return r.ID }), func(ctx context.Context, r renewal) error {
		q.mu.Lock()
		q.runs[r]++
		q.mu.Unlock()
		if work == nil {
			return nil
		}
		return work(ctx)
	}, append(opts, idem.WithoutFingerprint())...)
	testenv.Must(b.t, err)
	return q
}

// commit enqueues the jobs in a joined transaction, which leaves them for Resume.
func (q *billing) commit(jobs ...renewal) error {
	tx := q.db.MustBeginTx(q.t.Context(), nil)
	if err := q.enqueue(q.Join(q.t.Context(), tx), jobs); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

// wantEachOnce resumes the jobs, and checks that exactly these have run.
func (q *billing) wantEachOnce(jobs ...renewal) {
	q.t.Helper()
	testenv.Must(q.t, q.op.ResumeOnce(q.t.Context()))
	want := map[renewal]int{}
	for _, job := range jobs {
		want[job] = 1
	}
	if !maps.Equal(q.runs, want) {
		q.t.Errorf("got the runs %.20v, want one for each of %d jobs", q.runs, len(want))
	}
}

func TestResumedJobsThatNeedTwoConnectionsStayBelowThePoolsSize(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	const poolSize, slots = 12, 9
	b.db.SetMaxOpenConns(poolSize)

	var running, begun atomic.Int64
	full := make(chan struct{})
	q := newBilling(b, func(ctx context.Context) error {
		defer running.Add(-1)
		if n := running.Add(1); n > slots {
			t.Errorf("%d jobs are running, want at most %d", n, slots)
			return nil // taking a connection could deadlock the test
		}
		conn, err := b.db.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		if begun.Add(1) == slots {
			close(full)
		}
		<-full
		return testenv.ErrorOf(idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }))
	})
	testenv.Must(t, q.commit(renewals(40)...))
	q.wantEachOnce(renewals(40)...)
}

func TestJobsThatAreEnqueuedTogetherBehaveAsInALoop(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		q := newBilling(b, nil)
		finished, waiting := renewal{ID: "finished"}, renewal{ID: "waiting"}
		testenv.Must(t, q.commit(finished))
		q.wantEachOnce(finished)
		testenv.Must(t, q.commit(waiting))

		large := strings.Repeat("x", 5<<10) // too large to share a statement
		fresh := []renewal{{ID: "small first"}, {ID: "large first", Note: large}, {ID: `"\,{}'é`}}
		repeated := []renewal{{ID: "small first", Note: large}, {ID: "large first"}, {ID: "finished", Note: "new"}, {ID: "waiting", Note: "new"}}
		testenv.Must(t, q.commit(slices.Concat(fresh, repeated)...))
		q.wantEachOnce(append(fresh, finished, waiting)...)
	})
}

func TestBatchWithABadJobStoresNone(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		q := newBilling(b, nil, idem.WithInputFingerprint())
		if err := q.enqueue(t.Context(), []renewal{{ID: "a"}, {}}); !errors.Is(err, idem.ErrInvalidKey) {
			t.Errorf("with a blank key, got %v, want ErrInvalidKey", err)
		}
		if err := q.commit(renewal{ID: "a"}, renewal{ID: "b"}, renewal{ID: "b", Note: "different"}); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("with two requests under one key, got %v, want ErrMismatch", err)
		}
		q.wantEachOnce()
	})
}

// The server's clock stands still during a statement, so equal times show that jobs shared one.
func TestManyJobsAreStoredWithOneStatement(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		q := newBilling(s.open(t), nil)
		testenv.Must(t, q.commit(renewals(1000)...))
		var jobs, times int
		testenv.Must(t, q.db.QueryRow("SELECT count(*), count(DISTINCT claimed_at) FROM "+q.table).Scan(&jobs, &times))
		if jobs != 1000 || times != 1 {
			t.Errorf("got %d jobs from %d statements, want 1000 from 1", jobs, times)
		}
	})
}

// A duplicate that took statements of its own would change its waiting job's fence.
func TestDuplicatesOfWaitingJobsShareTheBatch(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		q := newBilling(s.open(t), nil)
		testenv.Must(t, errors.Join(q.commit(renewals(10)...), q.commit(renewals(20)...)))
		var rewritten int
		testenv.Must(t, q.db.Get(&rewritten, "SELECT count(*) FROM "+q.table+" WHERE fence <> generation"))
		if rewritten != 0 {
			t.Errorf("%d jobs were stored again, want none", rewritten)
		}
		q.wantEachOnce(renewals(20)...)
	})
}

func TestDuplicatesEndTheirBackoffWithoutFillingPostgreSQLsLockTable(t *testing.T) {
	t.Parallel()
	const jobs, mostLocks = 100, 65
	var recovered atomic.Bool
	var finished atomic.Int64
	q := newBilling(servers["postgres"].open(t), func(context.Context) error {
		if !recovered.Load() {
			return context.DeadlineExceeded
		}
		finished.Add(1)
		return nil
	})
	testenv.Must(t, errors.Join(q.commit(renewals(jobs)...), q.op.ResumeOnce(t.Context())))
	recovered.Store(true)

	importer := stores.Operation(t, "import", q.Store, idem.ExactlyOnce)
	testenv.Must(t, idem.Do(t.Context(), "tonight", func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		const countLocks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
		var before, after int
		err := errors.Join(tx.GetContext(ctx, &before, countLocks), q.enqueue(ctx, renewals(jobs)), tx.GetContext(ctx, &after, countLocks))
		if after-before > mostLocks {
			t.Errorf("%d duplicates took %d locks, want at most %d", jobs, after-before, mostLocks)
		}
		return err
	}, idem.On(importer)))
	testenv.Must(t, q.op.Drain(t.Context()))
	if got := finished.Load(); got != jobs {
		t.Errorf("%d jobs finished, want %d", got, jobs)
	}
}

func TestReplicasThatEnqueueTheSameJobsInOppositeOrdersDoNotDeadlock(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		q := newBilling(s.open(t), nil)
		jobs := renewals(40)
		for i := range 5 {
			jobs[8*i].Note = strings.Repeat("x", 5<<10)
		}
		backward := slices.Clone(jobs)
		slices.Reverse(backward)

		var replicas sync.WaitGroup
		for _, order := range [][]renewal{jobs, backward} {
			replicas.Go(func() {
				if err := q.commit(order...); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
		q.wantEachOnce(jobs...)
	})
}

// A replica may find a large job's key locked by the other. If it went on to later keys and came back,
// each could end up waiting for the other.
func TestReplicasThatRepeatTheSameLargeJobsDoNotDeadlock(t *testing.T) {
	t.Parallel()
	q := newBilling(servers["postgres"].open(t), nil)
	jobs := renewals(5)
	for i := range jobs {
		jobs[i].Note = strings.Repeat("x", 5<<10)
	}
	for round := 0; round < 10 && !t.Failed(); round++ {
		var replicas sync.WaitGroup
		for range 2 {
			replicas.Go(func() {
				if err := q.commit(jobs...); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
	}
	q.wantEachOnce(jobs...)
}

// listWaitingJobs stores a full batch of jobs, makes b send only full batches, and lists the jobs.
// other is a store without batches, like another replica's.
func (b *testStore) listWaitingJobs() (listed []driver.UnfinishedKey, probe *batch.Probe, other driver.Driver) {
	b.t.Helper()
	for _, p := range members("job") {
		b.mustClaim(withInput(p), driver.DecisionClaimed)
		testenv.Must(b.t, testenv.ErrorOf(b.Release(b.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
	}
	other = b.Store
	probe = b.onlyFullBatches()
	return b.dueJobs(), probe, other
}

func (b *testStore) dueJobs() []driver.UnfinishedKey {
	b.t.Helper()
	res, err := b.Unfinished(b.t.Context(), driver.UnfinishedParams{Scope: key("").Scope, Limit: batch.Size})
	testenv.Must(b.t, err)
	return res.Keys
}

func forEachAtOnce(jobs []driver.UnfinishedKey, f func(i int, job *driver.UnfinishedKey)) {
	var all sync.WaitGroup
	for i := range jobs {
		all.Go(func() { f(i, &jobs[i]) })
	}
	all.Wait()
}

func TestBatchedClaimNoticesThatAJobChangedAfterItWasListed(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		listed, probe, other := b.listWaitingJobs()
		const unchanged, running, failedAgain, finished, kinds = 0, 1, 2, 3, 4
		for i, job := range listed {
			if i%kinds == unchanged {
				continue
			}
			p := withInput(claimOf(job.Key.ID))
			testenv.Must(t, testenv.ErrorOf(other.Claim(t.Context(), p)))
			switch i % kinds {
			case failedAgain:
				testenv.Must(t, testenv.ErrorOf(other.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
			case finished:
				testenv.Must(t, testenv.ErrorOf(other.Complete(t.Context(), completionOf(p, "paid"))))
			}
		}

		type answer struct {
			decision driver.Decision
			attempt  int
		}
		want := [kinds]answer{
			unchanged: {driver.DecisionClaimed, 2}, running: {driver.DecisionInFlight, 2},
			failedAgain: {driver.DecisionClaimed, 3}, finished: {driver.DecisionCompleted, 2},
		}
		forEachAtOnce(listed, func(i int, job *driver.UnfinishedKey) {
			res, err := b.Claim(t.Context(), withInput(claimOf(job.Key.ID)))
			if got := (answer{res.Decision, res.Attempt}); err != nil || got != want[i%kinds] {
				t.Errorf("job %d: got %+v and %v, want %+v", i, got, err, want[i%kinds])
			}
		})
		wantServed(t, probe, batch.Takeover, batch.Size/kinds)
	})
}

func TestBatchesPostponeAJobOnlyOnceAndMakeItDueAgain(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		listed, probe, _ := b.listWaitingJobs()
		for _, want := range []bool{true, false} {
			forEachAtOnce(listed, func(i int, job *driver.UnfinishedKey) {
				res, err := b.Postpone(t.Context(), driver.PostponeParams{Key: job.Key, Fence: job.Fence, For: time.Hour, Format: job.Format})
				if err != nil || res.Postponed != want {
					t.Errorf("job %d: got %+v and %v, want Postponed to be %v", i, res, err, want)
				}
			})
		}
		wantServed(t, probe, batch.Postponement, batch.Size)
		if due := b.dueJobs(); len(due) != 0 {
			t.Errorf("%d postponed jobs are due", len(due))
		}

		forEachAtOnce(listed, func(i int, job *driver.UnfinishedKey) {
			res, err := b.Resolve(t.Context(), driver.ResolveParams{
				Key: job.Key, Fence: job.Fence, From: driver.StateReleased, Action: driver.ResolveNotRun, Retention: driver.RetainForever, Format: job.Format,
			})
			if err != nil || !res.Applied {
				t.Errorf("job %d: got %+v and %v, want it to be retried", i, res, err)
			}
		})
		wantServed(t, probe, batch.Rewrite, batch.Size)
		if due := b.dueJobs(); len(due) != batch.Size {
			t.Errorf("%d retried jobs are due, want %d", len(due), batch.Size)
		}
	})
}
