package tests_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// beforeReadBack runs before a batch on MySQL or MariaDB looks up which leases it renewed.
type beforeReadBack func()

func (beforeReadBack) rewrite(statement string) string { return statement }

func (f beforeReadBack) before(request string) error {
	if strings.Contains(request, "SELECT b.place, lease_end -") {
		f()
	}
	return nil
}

func TestRenewalThatIsOvertakenAfterItsBatchExtendedTheLeaseReportsTheLoss(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	claims, _ := b.claimFullBatch()
	overtaken := claims[0]
	claims[1] = withNewToken(claims[1]) // the batch can't renew this one, so it has to look

	var extended atomic.Int64
	slow := *b
	slow.db = b.interceptedPool(t, func() interceptor {
		return beforeReadBack(func() {
			other := stores.NewToken()
			res := b.db.MustExec("UPDATE "+b.table+" SET token = ? WHERE token = ? AND lease_end > claimed_at + ?",
				other[:], overtaken.Token[:], time.Hour.Microseconds())
			n, _ := res.RowsAffected()
			extended.Add(n)
		})
	})
	slow.onlyFullBatches()

	atOnce(claims, func(p driver.ClaimParams) {
		err := testenv.ErrorOf(slow.Renew(t.Context(), renewalOf(p, patientLease)))
		if wantLost := p.Key == overtaken.Key || p.Key == claims[1].Key; errors.Is(err, driver.ErrLost) != wantLost || err != nil && !wantLost {
			t.Errorf("%q: got %v, want the lease to be lost: %t", p.Key.ID, err, wantLost)
		}
	})
	if extended.Load() != 1 {
		t.Error("the lease wasn't extended before it was taken over")
	}
}
