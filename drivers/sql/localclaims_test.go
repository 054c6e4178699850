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

func TestDuplicateOfARunningKeyIsDescribedWithoutARequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, nil)
		s.DB().SetMaxOpenConns(2)
		p := stagedClaim("order")
		p.Owner = "host-1"
		ctx := t.Context()
		_, err := s.Transact(ctx, driver.TransactParams{Claim: p}, func(_ context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
			testenv.Must(t, testenv.ErrorOf(s.call(ctx, "another order", nil)))
			sent := len(s.requests())

			res, err := s.call(ctx, "order", nil)
			got := res.Claim
			if got.Decision != driver.DecisionInFlight || got.Owner != p.Owner || !got.ClaimedAt.Equal(claim.ClaimedAt) || len(s.requests()) != sent {
				t.Errorf("got %+v after the requests %q, want the running claim after none", got, s.requests()[sent:])
			}
			return stagedCompletion(p), err
		})
		testenv.Must(t, err)
	})
}

func TestWaitingDuplicateClaimsByItselfUnlessTheFirstClaimIsGrantedInTheSameTable(t *testing.T) {
	t.Parallel()
	type first struct{ granted, hookNoticed, wantOwn bool }
	runStagedCases(t, map[string]first{
		"it's granted":                          {granted: true},
		"it's refused":                          {wantOwn: true},
		"it's granted, but a hook may route it": {granted: true, hookNoticed: true, wantOwn: true},
	}, func(t *testing.T, c first) {
		t.Helper()
		s, p := newStagedStore(t, PostgreSQL, nil), stagedClaim("order")
		claims := &s.transactor.localClaims
		undecided, _, err := claims.addOrAwaitOther(t.Context(), p.Key, s.db.tenantRouting)
		testenv.Must(t, err)
		time.AfterFunc(time.Second, func() {
			if c.hookNoticed {
				s.routeByTenant()
			}
			if c.granted {
				undecided.markGranted(driver.ClaimResult{}, &p)
			} else {
				claims.remove(p.Key, undecided)
			}
		})

		own, other, err := claims.addOrAwaitOther(t.Context(), p.Key, s.db.tenantRouting)
		if err != nil || (own != nil) != c.wantOwn || (other != nil) == c.wantOwn {
			t.Fatalf("got its own claim: %t, the other claim: %t, and %v", own != nil, other != nil, err)
		}
		if c.hookNoticed {
			claims.remove(p.Key, own)
			if _, inFlight := claims.resultIfInFlight(p.Key, time.Microsecond); !inFlight {
				t.Error("the end of the duplicate also unregistered the first claim")
			}
		}
	})
}
