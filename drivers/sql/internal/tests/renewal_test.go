package tests_test

import (
	"bytes"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestLockedRecordDoesNotDelayOtherRenewals(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		renew := func(p driver.ClaimParams) {
			if _, err := b.Renew(t.Context(), renewalOf(p, 2*time.Hour)); err != nil {
				t.Errorf("%s: %v", p.Key.ID, err)
			}
		}
		claims := make([]driver.ClaimParams, 10)
		for i := range claims {
			claims[i] = claimOf(strconv.Itoa(i))
			claims[i].Lease = time.Hour
			b.mustClaim(claims[i], driver.DecisionClaimed)
		}
		tx := b.db.MustBegin()
		var scope []byte
		testenv.Must(t, tx.Get(&scope, tx.Rebind("SELECT scope FROM "+b.table+" WHERE scope = ? AND id = ? FOR UPDATE"),
			[]byte(claims[0].Key.Scope), []byte(claims[0].Key.ID)))
		var locked, others sync.WaitGroup
		locked.Go(func() { renew(claims[0]) })
		for _, p := range claims[1:] {
			others.Go(func() { renew(p) })
		}
		others.Wait() // would hang if the other renewals waited for the locked record
		testenv.Must(t, tx.Rollback())
		locked.Wait()
	})
}

// Otherwise, the record would stay claimed, and a retry would run the function again once the lease
// expires.
func TestUnknownOutcomeIsStoredDespiteARenewalAfterItsRead(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	direct := s.open(t)
	b, p := s.through(t, direct)
	claim := claimOf("order")
	direct.mustClaim(claim, driver.DecisionClaimed)

	var renewed atomic.Bool
	p.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToServer && bytes.Contains(m.Data, []byte("UPDATE")) && !renewed.Swap(true) {
			if _, err := direct.Renew(t.Context(), renewalOf(claim, time.Hour)); err != nil {
				t.Error(err)
			}
		}
		return faults.Pass
	})
	unknown := completionOf(claim, "")
	unknown.To = driver.StateUncertain
	if _, err := b.Complete(t.Context(), unknown); err != nil || !renewed.Load() {
		t.Errorf("got %v, and renewed is %t; want no error after a renewal", err, renewed.Load())
	}
	direct.mustClaim(claimOf("order"), driver.DecisionUncertain)
}
