package idemsql

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRequestThatItsBatchAnsweredIsNotSentAgain(t *testing.T) {
	t.Parallel()
	runStagedCases(t, batchables, func(t *testing.T, request batchable) {
		t.Helper()
		s := newStagedStore(t, MySQL, nil)
		s.startBatching(new(batch.Probe), stagedBatch)
		wantExactly(t, errors.Join(request.sendTogether(s, "a", "b")...))
		s.wantRequests("batch", "no "+request.alone)
	})
}

func TestNothingIsBatchedWhereABatchCouldGoWrong(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]func(*stagedStore){
		"a hook chooses the tenant":    (*stagedStore).routeByTenant,
		"a node has to catch up first": func(s *stagedStore) { s.db.clusterSyncSetting = &sqlconn.Setting{On: "sync", Off: "unsync"} },
		"a batch wouldn't fit":         func(s *stagedStore) { s.db.maxOutcome = batchBytesUpperBound - 1 },
	}, func(t *testing.T, prepare func(*stagedStore)) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"renew": {stagedWrite}})
		prepare(s)
		s.startBatching(new(batch.Probe), stagedBatch)
		for _, request := range batchables {
			wantExactly(t, request.send(t.Context(), s, "order"))
		}
		s.wantRequests("no batch")
	})
}

func TestNothingIsBatchedUntilARequestShowsThatNoHookChoosesATenant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"claim": {stagedAfter(time.Second, stagedWrite)}})
		s.startBatching(nil, stagedBatch)
		s.dispatcher.batcher.expectCrowd()
		wantExactly(t, errors.Join(batchables["claim"].sendTogether(s, "a", "b")...))
		s.wantRequests("no batch")
	})
}

func TestRequestIsSentAloneIfTheDialectHasNoBatchForIt(t *testing.T) {
	t.Parallel()
	runStagedCases(t, batchables, func(t *testing.T, request batchable) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"renew": {stagedWrite}})
		s.startBatching(new(batch.Probe), nil)
		wantExactly(t, request.send(t.Context(), s, "order"))
		s.wantRequests(request.alone)
		s.logged.WantLines(t, 0, "panicked")
	})
}

func TestCallersWhoTakeTurnsAreNeverBatched(t *testing.T) {
	t.Parallel()
	runStagedCases(t, batchables, func(t *testing.T, request batchable) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"renew": {stagedWrite}})
		s.startBatching(nil, stagedBatch)
		for range minCallersToBatch + 2 {
			wantExactly(t, request.send(t.Context(), s, "order"))
			synctest.Wait()
		}
		s.wantRequests("no batch")
	})
}

func TestOutcomeWithATombstoneIsStoredAfterItsEraseTask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.startBatching(new(batch.Probe), stagedBatch)
		completion := stagedCompletion(leasedClaim("order"))
		completion.Tombstone = time.Hour
		wantExactly(t, testenv.ErrorOf(s.Complete(t.Context(), completion)))
		s.wantRequests("link", "complete", "no batch")
	})
}

func TestCallerThatLeavesABatchInFlightReceivesNoResult(t *testing.T) {
	t.Parallel()
	runStagedCases(t, batchables, func(t *testing.T, request batchable) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"batch": {stagedAfter(2*time.Second, stagedWrite)}})
		s.startBatching(new(batch.Probe), stagedBatch)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		want := []error{context.DeadlineExceeded}
		if request.alone == "claim" || request.alone == "complete" {
			want = append(want, driver.ErrUnknown)
		}
		wantExactly(t, request.send(ctx, s, "order"), want...)
	})
}

func TestFallbackPromisesThatNothingChangedOnlyIfItsBatchChangedNothing(t *testing.T) {
	t.Parallel()
	type failures struct {
		request, failed string
		cause, alone    error
		wantUnknown     bool
	}
	runStagedCases(t, map[string]failures{
		"a lost batch and a full disk":   {"claim", "batch", errShutdown, errDiskFull, true},
		"a lost batch and a busy table":  {"completion", "batch", errShutdown, errDeadlock, true},
		"a lost batch and a rejection":   {"claim", "batch", errShutdown, errConstraint, false},
		"a batch that was rolled back":   {"claim", "batch", errDeadlock, errDiskFull, false},
		"no connection for the batch":    {"claim", "connect", errStagedRequest, errDiskFull, false},
		"no connection for the steps":    {"step", "connect", errStagedRequest, errDiskFull, false},
		"a setting that failed":          {"claim", "set", errStagedRequest, errDiskFull, false},
		"a setting that failed on steps": {"step", "set", errStagedRequest, errDiskFull, false},
	}, func(t *testing.T, c failures) {
		t.Helper()
		request := batchables[c.request]
		s := newStagedStore(t, MySQL, staging{c.failed: {{err: c.cause}, {}}, request.alone: {{err: c.alone}}})
		s.startBatching(new(batch.Probe), stagedBatch)
		for _, err := range request.sendTogether(s, "a", "b") {
			if !errors.Is(err, c.alone) || errors.Is(err, driver.ErrUnknown) != c.wantUnknown {
				t.Errorf("got %v, want %v, with ErrUnknown: %t", err, c.alone, c.wantUnknown)
			}
		}
		s.logged.WantLines(t, 0, "panicked")
	})
}

func TestBatchThatPanicsIsReportedAndItsMembersAreSentAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.DB().SetMaxOpenConns(2)
		s.startBatching(new(batch.Probe), func(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
			panic(stagedBatch(ctx, conn, members))
		})
		wantExactly(t, batchables["claim"].send(t.Context(), s, "order"))
		synctest.Wait()
		s.wantRequests("batch", "claim")
		s.wantRequests("restore")
		s.logged.WantLines(t, 1, "panicked")
	})
}
