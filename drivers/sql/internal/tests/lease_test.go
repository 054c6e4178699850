package tests_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func (b *testStore) inspect(id string) driver.Record {
	b.t.Helper()
	res, err := b.Inspect(b.t.Context(), driver.InspectParams{Key: key(id)})
	testenv.Must(b.t, err)
	if !res.Found {
		b.t.Fatalf("there is no record of %q", id)
	}
	return res.Record
}

func TestFenceRisesAlthoughTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	stepBack := func() (fence int64) { // simulates setting the clock back by moving the stored fence an hour ahead
		s.db.MustExec("UPDATE idem_records SET fence = fence + 3600000000")
		testenv.Must(t, s.db.Get(&fence, "SELECT fence FROM idem_records"))
		return fence
	}
	p := claimOf("x")
	p.Lease = time.Millisecond
	s.mustClaim(p, driver.DecisionClaimed)
	time.Sleep(3 * time.Millisecond)
	before := stepBack()
	next := claimOf("x")
	if res := s.mustClaim(next, driver.DecisionClaimed); res.Fence != before+1 || res.Attempt != 2 {
		t.Errorf("a takeover after fence %d got %+v", before, res)
	}
	c := completionOf(next, "x")
	c.Retention = time.Millisecond
	_, err := s.Complete(t.Context(), c)
	testenv.Must(t, err)
	time.Sleep(3 * time.Millisecond)
	before = stepBack()
	if res := s.mustClaim(claimOf("x"), driver.DecisionClaimed); res.Fence != before+1 || res.Generation != res.Fence || res.Attempt != 1 {
		t.Errorf("a new generation after fence %d got %+v", before, res)
	}
}

func TestFenceRisesAlthoughAServersClockWasSetBack(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b, first := s.open(t), claimOf("x")
		before := b.mustClaim(first, driver.DecisionClaimed).Fence + time.Hour.Microseconds()
		testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), releaseOf(first))))
		b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET fence = ?"), before)

		granted := b.mustClaim(claimOf("x"), driver.DecisionClaimed).Fence
		if stored := b.inspect("x").Fence; granted <= before || stored != granted {
			t.Errorf("the claim returned the fence %d and stored %d, want the same one above %d", granted, stored, before)
		}
	})
}

func TestReleaseKeepsTheFingerprint(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("x")
	p.Fingerprint = []byte("v001request")
	s.mustClaim(p, driver.DecisionClaimed)
	_, err := s.Release(t.Context(), releaseOf(p))
	testenv.Must(t, err)
	if rec := s.inspect("x"); !bytes.Equal(rec.Fingerprint, p.Fingerprint) || rec.State != driver.StateReleased {
		t.Errorf("after the release, the record is %+v", rec)
	}
	other := claimOf("x")
	other.Fingerprint = []byte("v001another")
	s.mustClaim(other, driver.DecisionInFlight)
	s.mustClaim(claimOf("x"), driver.DecisionClaimed)
	if rec := s.inspect("x"); !bytes.Equal(rec.Fingerprint, p.Fingerprint) {
		t.Errorf("after a claim without a fingerprint, the record is %+v", rec)
	}
}

func TestShortDurationsAreRoundedUp(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("x")
	p.Lease = 500 * time.Microsecond
	if res := s.mustClaim(p, driver.DecisionClaimed); res.LeaseLeft != time.Millisecond {
		t.Errorf("%v left of a lease of %v", res.LeaseLeft, p.Lease)
	}
	c := completionOf(p, "x")
	c.Retention = 500 * time.Microsecond
	res, err := s.Complete(t.Context(), c)
	testenv.Must(t, err)
	if res.LifeLeft != time.Millisecond {
		t.Errorf("%v left of a retention of %v", res.LifeLeft, c.Retention)
	}
}
