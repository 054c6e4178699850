package idemsql

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestDuplicateWaitsForAnUndecidedLocalClaimOnlyUntilItsDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tr := &transactor{db: scriptedDatabase(t, PostgreSQL.definition(), nil)}
		p := claimOf(1)
		own, _, err := tr.localClaims.addOrAwaitOther(t.Context(), p.Key, nil)
		testenv.Must(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := tr.runInStoreTx(ctx, &p, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
		if res, inFlight := tr.localClaims.resultIfInFlight(p.Key, time.Microsecond); inFlight {
			t.Errorf("got %+v before the claim was granted, want nothing", res)
		}

		own.markGranted(driver.ClaimResult{Format: 1}, &p)
		if res, _ := tr.localClaims.resultIfInFlight(p.Key, time.Microsecond); res.Decision != driver.DecisionInFlight || res.LeaseLeft != p.Lease {
			t.Errorf("got %+v, want a key in flight for %v", res, p.Lease)
		}
	})
}
