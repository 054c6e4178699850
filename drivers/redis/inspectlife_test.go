package idemredis_test

import (
	"testing"

	"github.com/idem-go/idem/driver"
)

func TestRunningClaimShowsNoTimeAtWhichItsRecordExpires(t *testing.T) {
	t.Parallel()
	s, p := setup(t), claimOf("order")
	s.mustClaim(p, driver.DecisionClaimed)
	if res, err := s.Inspect(t.Context(), driver.InspectParams{Key: p.Key}); err != nil || !res.Found || res.Record.LifeLeft != 0 {
		t.Errorf("got %+v and %v, want a record without LifeLeft", res, err)
	}
}
