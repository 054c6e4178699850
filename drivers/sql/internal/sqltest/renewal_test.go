package sqltest_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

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
