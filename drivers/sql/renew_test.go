package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/batch"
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
