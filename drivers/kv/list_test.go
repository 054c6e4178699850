package idemkv

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestListLeavesOutAnExpiredRecordThatIsNotYetDeleted(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		s, p := withoutSweeps(newStore(t, b)), claimOf("order")
		run(t, s, p, "paid")
		if res, err := s.List(t.Context(), driver.ListParams{Scope: p.Key.Scope, Limit: 10}); err != nil || len(res.Records) != 1 {
			t.Errorf("before it expired, got %+v and %v, want the record", res.Records, err)
		}
		time.Sleep(2 * completionOf(p, "paid").Retention)
		if res, err := s.List(t.Context(), driver.ListParams{Limit: 10}); err != nil || len(res.Records) != 0 {
			t.Errorf("got %+v and %v, want no records", res.Records, err)
		}
	})
}
