package idemsql

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/batch"
)

func TestBatchWritesEachKeyOnceAndInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		var written []string
		s.startBatching(new(batch.Probe), func(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
			for _, m := range members {
				written = append(written, m.Key.ID)
			}
			return stagedBatch(ctx, conn, members)
		})
		wantExactly(t, errors.Join(batchables["claim"].sendTogether(s, "c", "a", "b", "a")...))
		if want := []string{"a", "b", "c"}; !slices.Equal(written, want) {
			t.Errorf("the batch wrote %q, want %q", written, want)
		}
	})
}

func TestBatchWithoutMembersIsNotSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.startBatching(nil, stagedBatch)
		b := s.dispatcher.batcher
		batchSender{batcher: b, run: stagedBatch, borrow: b.takeConn, writes: true}.send(t.Context(), func() []*dialect.BatchRequest { return nil })
		s.wantRequests("no batch")
	})
}

func TestRowsOfABatchThatFailedAreNotBelieved(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]dialect.BatchRequest{
		"that there's no record": {Absent: true},
		"a record":               {Existing: &row.Record{Garbled: true, Unit: time.Microsecond}},
	}, func(t *testing.T, result dialect.BatchRequest) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(stagedOtherOutcome)}})
		s.startBatching(new(batch.Probe), func(_ context.Context, _ sqlconn.Statements, members []*dialect.BatchRequest) error {
			members[0].Absent, members[0].Existing = result.Absent, result.Existing
			return errStagedRequest
		})
		res, err := s.Inspect(t.Context(), driver.InspectParams{Key: leasedClaim("order").Key})
		if err != nil || res.Record.State != driver.StateCompleted {
			t.Errorf("got %+v and %v, want the record that a single read finds", res, err)
		}
	})
}

func TestBatchOnADeadConnectionEndsWithinItsMembersReplyTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"batch": {stagedWrite, stagedHang}})
		s.DB().SetMaxOpenConns(3)
		s.startBatching(new(batch.Probe), stagedBatch)
		wantExactly(t, batchables["claim"].send(t.Context(), s, "first"))

		began := time.Now()
		wantExactly(t, batchables["claim"].send(wait.WithReplyTimeout(t.Context(), 100*time.Millisecond), s, "second"))
		if waited := time.Since(began); waited >= wait.ReplyTimeout {
			t.Errorf("the claim waited for %v, want less than the usual reply timeout", waited)
		}
	})
}

func TestBatchKeepsItsConnectionForTheNextOneOnlyIfThatIsHarmless(t *testing.T) {
	t.Parallel()
	type ending struct {
		reply    stagedReply
		poolSize int
		wantKept bool
	}
	runStagedCases(t, map[string]ending{
		"the pool has room":      {stagedWrite, 2, true},
		"the pool is full":       {stagedWrite, 1, false},
		"the batch failed":       {stagedFailure, 2, false},
		"it was kept for a time": {stagedAfter(2*batchConnMaxLifetime, stagedWrite), 2, false},
	}, func(t *testing.T, c ending) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"batch": {c.reply, stagedWrite}})
		s.DB().SetMaxOpenConns(c.poolSize)
		s.startBatching(new(batch.Probe), stagedBatch)
		wantExactly(t, batchables["claim"].send(t.Context(), s, "first"))
		synctest.Wait()
		s.wantRequests("set", "batch", stagedOnlyIf(!c.wantKept, "restore"))

		wantExactly(t, batchables["claim"].send(t.Context(), s, "second"))
		s.settle()
		if set, restored := s.count("set"), s.count("restore"); (set == 1) != c.wantKept || restored != set {
			t.Errorf("got %q, want each setting to be restored, and only one if the connection was kept", s.requests())
		}
	})
}

func TestBatchThatChangedNoSettingRestoresNone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.startBatching(new(batch.Probe), stagedBatch)
		wantExactly(t, batchables["read"].send(t.Context(), s, "order"))
		s.settle()
		s.wantRequests("batch", "no set", "no restore")
	})
}
