package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRenewalThatChangedNoRowReportsOnlyALiveLease(t *testing.T) {
	t.Parallel()
	type renewal struct {
		kind     Dialect
		record   []sqldriver.Value
		wantLeft time.Duration // 0 if the lease is lost
	}
	completed := withNumber(stagedRecord(driver.StateCompleted, 1, stagedNow, stagedNow), leaseEndNumber, strconv.FormatInt(stagedNow+60e6, 10))
	runStagedCases(t, map[string]renewal{
		"a lease that's long enough":      {MySQL, stagedOwnClaim, time.Minute},
		"an expired lease":                {MySQL, stagedRecord(driver.StateClaimed, 1, stagedNow-60e6, stagedNow), 0},
		"an outcome with a lease's end":   {MySQL, completed, 0},
		"a server that reports any match": {PostgreSQL, stagedOwnClaim, 0},
	}, func(t *testing.T, c renewal) {
		t.Helper()
		s := newStagedStore(t, c.kind, staging{"read": {stagedRow(c.record)}})
		res, err := s.Renew(t.Context(), stagedRenewal("order"))
		if res.LeaseLeft != c.wantLeft || errors.Is(err, driver.ErrLost) != (c.wantLeft == 0) {
			t.Errorf("got %v and %v, want %v", res.LeaseLeft, err, c.wantLeft)
		}
	})
}

func TestInvalidRenewalReachesNoBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.startBatching(new(batch.Probe), stagedBatch)
		wantExactly(t, testenv.ErrorOf(s.Renew(t.Context(), stagedRenewal(""))), driver.ErrInvalid)
		s.wantRequests("no batch")
	})
}

func TestRenewalThatIsCanceledInItsBatchIsNotSentAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"batch": {stagedAfter(2*time.Second, stagedWrite)}})
		s.startBatching(&batch.Probe{AnyLease: true}, stagedBatch)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		p := stagedRenewal("order")
		p.Lease = 3 * time.Second

		if _, err := s.Renew(ctx, p); !errors.Is(err, context.DeadlineExceeded) || !strings.HasPrefix(err.Error(), "idemsql: renew: ") {
			t.Errorf("got %v, want the deadline as the renewal's error", err)
		}
		s.wantRequests("batch", "no renew")
	})
}

const floodedRequestTime = 100 * time.Millisecond

// floodedStore is a store with one connection, for which many releases are waiting.
type floodedStore struct {
	*stagedStore

	served atomic.Int64 // the releases that returned
}

var floodedDialects = map[string]Dialect{"PostgreSQL": PostgreSQL, "MySQL": MySQL, "SQLite": SQLite}

// newFloodedStore queues requests that take backlog in total. A batch takes batchTime.
func newFloodedStore(t *testing.T, kind Dialect, backlog, batchTime time.Duration) *floodedStore {
	t.Helper()
	slowBatch := []stagedReply{stagedAfter(batchTime, stagedWrite)}
	s := &floodedStore{stagedStore: newStagedStore(t, kind, staging{
		"release claim": {stagedAfter(floodedRequestTime, stagedWrite)},
		"renew":         {stagedWrite},
		"batch":         slowBatch,
		"COMMIT":        slowBatch,
	})}
	s.db.tenantRouting.Fix()
	s.startBatching(nil, stagedBatch)
	for i := range int(backlog / floodedRequestTime) {
		go func() {
			p := leasedClaim("flood-" + strconv.Itoa(i))
			_, _ = s.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour})
			s.served.Add(1)
		}()
	}
	synctest.Wait()
	return s
}

// renewEach sends n renewals at the given interval, and returns how long the slowest one took.
func (s *floodedStore) renewEach(n int, interval time.Duration) time.Duration {
	took := make([]time.Duration, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			began := time.Now()
			wantExactly(s.t, testenv.ErrorOf(s.Renew(s.t.Context(), stagedRenewal(strconv.Itoa(i)))))
			took[i] = time.Since(began)
		})
		time.Sleep(interval)
	}
	all.Wait()
	return slices.Max(took)
}

func (s *floodedStore) batches() int { return s.count("batch") + s.count("COMMIT") }

func TestRenewalsShareABatchThatPassesAFlood(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		s := newFloodedStore(t, kind, 30*time.Second, 0)
		took := s.renewEach(10, sqlconn.UrgentPatience/11)
		if took > sqlconn.UrgentPatience+floodedRequestTime || s.batches() != 1 {
			t.Errorf("got %d batches and a wait of %v, want one batch after %v", s.batches(), took, sqlconn.UrgentPatience)
		}
	})
}

func TestRenewalsWhoseBatchBreaksInAFloodJoinAnother(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		s := newFloodedStore(t, kind, time.Minute, 0)
		s.mu.Lock()
		s.replies["batch"] = []stagedReply{stagedFailure, stagedWrite}
		s.replies["COMMIT"] = s.replies["batch"]
		s.mu.Unlock()
		if took := s.renewEach(10, sqlconn.UrgentPatience/11); took > minLeaseToBatch/3 {
			t.Errorf("got a wait of %v, want the renewals to pass the flood", took)
		}
	})
}

func TestFullBatchesOfRenewalsPassAFloodTogether(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		s := newFloodedStore(t, kind, 30*time.Second, 0)
		if took := s.renewEach(10*batch.Size, time.Microsecond); took > sqlconn.UrgentPatience+floodedRequestTime {
			t.Errorf("got a wait of %v, want %v", took, sqlconn.UrgentPatience)
		}
	})
}

// Load shedding would take a longer wait for a sign of overload.
func TestRenewalWaitsNoLongerThanAShortQueueTakes(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		const backlog = 3 * floodedRequestTime
		if took := newFloodedStore(t, kind, backlog, 0).renewEach(1, 0); took != backlog {
			t.Errorf("got a wait of %v, want %v", took, backlog)
		}
	})
}

func TestSteadyRenewalsLeaveOtherRequestsTheirTurns(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		s := newFloodedStore(t, kind, 30*time.Second, sqlconn.UrgentPatience)
		began := time.Now()
		s.renewEach(200, 100*time.Millisecond)
		if got, want := s.served.Load(), int64(time.Since(began)/floodedRequestTime/2)-1; got < want {
			t.Errorf("got %d other requests served, want half of the time, or at least %d", got, want)
		}
	})
}

func TestRenewalOfAShortLeaseWaitsItsTurn(t *testing.T) {
	t.Parallel()
	runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
		t.Helper()
		s := newFloodedStore(t, kind, 3*time.Second, 0)
		p := stagedRenewal("order")
		p.Lease = minLeaseToBatch - time.Second
		wantExactly(t, testenv.ErrorOf(s.Renew(t.Context(), p)))
		if got := s.count("release claim"); got != 30 || s.batches() != 0 {
			t.Errorf("got %d batches and %d requests before the renewal, want 0 and 30", s.batches(), got)
		}
	})
}

func TestCanceledRenewalLeavesTheFloodItsConnection(t *testing.T) {
	t.Parallel()
	for _, patience := range []time.Duration{sqlconn.UrgentPatience / 2, sqlconn.UrgentPatience, sqlconn.UrgentPatience + time.Millisecond} {
		runStagedCases(t, floodedDialects, func(t *testing.T, kind Dialect) {
			t.Helper()
			s := newFloodedStore(t, kind, 3*time.Second, 0)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, _ = s.Renew(ctx, stagedRenewal("order"))
			time.Sleep(3 * time.Second)
			if got := s.served.Load(); got != 30 {
				t.Errorf("got %d requests served after a renewal gave up in %v, want 30", got, patience)
			}
		})
	}
}

// unwrittenBatch is the request "batch", which changes none of its members' records.
func unwrittenBatch(ctx context.Context, conn sqlconn.Statements, _ []*dialect.BatchRequest) error {
	return testenv.ErrorOf(conn.Exec(ctx, "batch"))
}

func TestSlowRenewalOfALostLeaseFailsAndJoinsMoreBatchesOnlyInAFlood(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]time.Duration{"a flood": 5 * time.Second, "no flood": 0}, func(t *testing.T, backlog time.Duration) {
		t.Helper()
		s := newFloodedStore(t, MySQL, backlog, 0)
		if backlog == 0 {
			s.DB().SetMaxOpenConns(2)
		}
		s.stage(staging{"renew": {stagedAfter(3*renewalRetryPause, stagedReply{})}, "read": {stagedRow(stagedOtherOutcome)}})
		s.startBatching(new(batch.Probe), unwrittenBatch)

		wantExactly(t, testenv.ErrorOf(s.Renew(t.Context(), stagedRenewal("order"))), driver.ErrLost)
		if got := s.count("batch"); (got > 1) != (backlog > 0) {
			t.Errorf("got %d batches", got)
		}
	})
}

// The batch still owns the request, and may yet roll back what it wrote there.
func TestRenewalThatLeavesItsSecondBatchEarlyDoesNotCountAsRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFloodedStore(t, MySQL, 10*time.Second, 10*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if s.dispatcher.batcher.renewUrgently(ctx, renewalRequest()) {
			t.Error("got a renewed lease before the batch ended")
		}
		s.wantRequests("batch")
	})
}

func TestRenewalJoinsNoSecondBatchOnceCallsMayUseDifferentTables(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFloodedStore(t, MySQL, 10*time.Second, 0)
		routing := traits.NewTenantRouting("", "idemsql", s.db.log)
		routing.Observe(t.Context()).Value("tenant")
		b := *s.dispatcher.batcher
		b.db = &database{dialect: s.db.dialect, secondPool: s.db.secondPool, tenantRouting: routing}

		began := time.Now()
		if renewed := b.renewUrgently(t.Context(), renewalRequest()); renewed || time.Since(began) > 0 {
			t.Errorf("got %t after %v, want false without a wait for a connection", renewed, time.Since(began))
		}
	})
}

func renewalRequest() *dialect.BatchRequest {
	p := stagedRenewal("order")
	return &dialect.BatchRequest{Kind: batch.Renewal, Key: p.Key, Args: row.OwnerArgs(p.Key, p.Token), ReplyTimeout: time.Minute}
}
