package idemredis_test

import (
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestBatchMethodsReturnEachRequestsResult(t *testing.T) {
	t.Parallel()
	b, first, duplicate := setup(t), claimOf("pay-1"), claimOf("pay-1")
	claims, err := b.ClaimBatch(t.Context(), driver.ClaimBatchParams{Claims: []driver.ClaimParams{first, duplicate}})
	testenv.Must(t, err)
	if got := claims.Claims; got[0].Result.Decision != driver.DecisionClaimed || got[1].Result.Decision != driver.DecisionInFlight {
		t.Errorf("got %+v, want a claim and a duplicate", got)
	}

	renewal := driver.RenewParams{Key: duplicate.Key, Token: duplicate.Token, Lease: time.Minute}
	renewals, err := b.RenewBatch(t.Context(), driver.RenewBatchParams{Renewals: []driver.RenewParams{renewal}})
	testenv.Must(t, err)
	completions, err := b.CompleteBatch(t.Context(), driver.CompleteBatchParams{Completions: []driver.CompleteParams{completionOf(duplicate, "paid")}})
	testenv.Must(t, err)
	if !errors.Is(renewals.Renewals[0].Err, driver.ErrLost) || !errors.Is(completions.Completions[0].Err, driver.ErrLost) {
		t.Errorf("got %+v and %+v for the duplicate, want ErrLost", renewals, completions)
	}
}
