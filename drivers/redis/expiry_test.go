package idemredis_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// life returns how long the server keeps the record of a key; 0 means for ever.
func (b *testStore) life(k driver.Key) time.Duration {
	b.t.Helper()
	ms, err := do(b.t, b.client, "PTTL", b.physical(k)).ToInt64()
	testenv.Must(b.t, err)
	if ms == -2 {
		b.t.Fatalf("there is no record of %v", k)
	}
	return max(0, time.Duration(ms)*time.Millisecond)
}

// keeps checks that the server deletes the record after d.
func (b *testStore) keeps(what string, k driver.Key, d time.Duration) {
	b.t.Helper()
	if got := b.life(k); d-got > 30*time.Second || got > d+time.Millisecond { // rounded up
		b.t.Errorf("%s is kept for %v, want %v", what, got, d)
	}
}

func TestServerDeletesExpiredRecords(t *testing.T) {
	t.Parallel()
	const memory = driver.FenceMemory
	s := setup(t)
	complete := func(p driver.ClaimParams, to driver.State, retention, tombstone time.Duration) {
		t.Helper()
		s.mustClaim(p, driver.DecisionClaimed)
		c := completionOf(p, "x")
		c.To, c.Retention, c.Tombstone = to, retention, tombstone
		if to == driver.StateUncertain {
			c.Outcome = nil
		}
		_, err := s.Complete(t.Context(), c)
		testenv.Must(t, err)
	}

	p := claimOf("in progress")
	s.mustClaim(p, driver.DecisionClaimed)
	s.keeps("a lease of a minute", p.Key, time.Minute+p.Retention)
	_, err := s.Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Hour})
	testenv.Must(t, err)
	s.keeps("a renewed lease", p.Key, time.Hour+p.Retention)

	p = atMostOnceOf("AtMostOnce in progress")
	s.mustClaim(p, driver.DecisionClaimed)
	s.keeps("an AtMostOnce claim", p.Key, 0)
	p = atMostOnceOf("AtMostOnce with a retention")
	p.Retention, p.Tombstone = time.Hour, time.Minute
	s.mustClaim(p, driver.DecisionClaimed)
	s.keeps("an AtMostOnce claim with a retention", p.Key, time.Minute+time.Hour+time.Minute)

	p = claimOf("completed")
	complete(p, driver.StateCompleted, time.Hour, 0)
	s.keeps("an outcome", p.Key, time.Hour)
	p = claimOf("short")
	complete(p, driver.StateCompleted, time.Second, time.Second)
	s.keeps("a short outcome", p.Key, memory)
	p = claimOf("tombstone")
	complete(p, driver.StateCompleted, time.Second, time.Hour)
	s.keeps("a tombstone", p.Key, time.Second+time.Hour)
	for _, forever := range []driver.CompleteParams{
		{Retention: driver.RetainForever}, {Retention: time.Second, Tombstone: driver.RetainForever},
	} {
		p = claimOf("for ever")
		p.Key.ID += forever.Tombstone.String()
		complete(p, driver.StateCompleted, forever.Retention, forever.Tombstone)
		s.keeps("a record without an end", p.Key, 0)
	}
	p = atMostOnceOf("uncertain")
	complete(p, driver.StateUncertain, driver.RetainForever, 0)
	s.keeps("an uncertain record", p.Key, 0)

	for _, keep := range []time.Duration{0, time.Hour} {
		p = atMostOnceOf("released after " + keep.String())
		s.mustClaim(p, driver.DecisionClaimed)
		_, err = s.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: keep})
		testenv.Must(t, err)
		s.keeps("a released record", p.Key, max(keep, memory))
	}
	p = atMostOnceOf("forgotten")
	won := s.mustClaim(p, driver.DecisionClaimed)
	s.mustComplete(p, "x")
	res, err := s.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Fence: won.Fence, Action: driver.ResolveForget, Format: 1})
	testenv.Must(t, err)
	if !res.Applied {
		t.Fatalf("the record was not forgotten: %+v", res)
	}
	s.keeps("a forgotten record", p.Key, memory)
}

// A record expires on time, even if the server still has it.
func TestRetentionEndsOnTime(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("key")
	s.mustClaim(p, driver.DecisionClaimed)
	c := completionOf(p, "x")
	c.Retention = 150 * time.Millisecond
	done, err := s.Complete(t.Context(), c)
	testenv.Must(t, err)
	for {
		res, err := s.Claim(t.Context(), claimOf("key"))
		testenv.Must(t, err)
		age := res.DecidedAt.Sub(done.CompletedAt)
		if res.Decision == driver.DecisionClaimed {
			if age < c.Retention || res.Fence <= done.CompletedAt.UnixMicro() {
				t.Errorf("the key was free after %v, with fence %d", age, res.Fence)
			}
			return
		}
		if age >= c.Retention || res.LifeLeft != c.Retention-age {
			t.Fatalf("after %v, the claim returned %v with %v left", age, res.Decision, res.LifeLeft)
		}
	}
}

// Durations too long for a Lua number are treated as infinite. Durations below 1 µs are rounded up
// to 1 µs.
func TestVeryLongAndVeryShortDurations(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("long")
	p.Lease = driver.RetainForever - 1
	s.mustClaim(p, driver.DecisionClaimed)
	if res := s.mustClaim(claimOf("long"), driver.DecisionInFlight); res.LeaseLeft != driver.RetainForever {
		t.Errorf("a lease of three centuries has %v left", res.LeaseLeft)
	}
	c := completionOf(p, "x")
	c.Retention, c.Tombstone = driver.RetainForever-1, driver.RetainForever-1
	_, err := s.Complete(t.Context(), c)
	testenv.Must(t, err)
	if res := s.mustClaim(claimOf("long"), driver.DecisionCompleted); res.LifeLeft != driver.RetainForever {
		t.Errorf("a retention of three centuries has %v left", res.LifeLeft)
	}
	s.keeps("a retention of three centuries", p.Key, 0)

	p = claimOf("short")
	p.Lease = 1
	if res := s.mustClaim(p, driver.DecisionClaimed); res.LeaseLeft != time.Microsecond {
		t.Errorf("a lease of 1 ns is %v", res.LeaseLeft)
	}
}

// age changes the times in a record, as if everything had happened earlier by d.
func (b *testStore) age(k driver.Key, d time.Duration) {
	b.t.Helper()
	record := b.read(k)
	for _, at := range []int{35, 43, 51, 59} { // fence, generation, claim, end
		n := binary.BigEndian.Uint64(record[at:])
		binary.BigEndian.PutUint64(record[at:], n-uint64(d.Microseconds()))
	}
	b.write(k, record)
}

func TestAnotherRequestMayTakeAKeyWhoseLeaseExpiredLongAgo(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p, other := claimOf("key"), claimOf("key")
	p.Fingerprint, other.Fingerprint = []byte("v1: mine"), []byte("v1: other")
	s.mustClaim(p, driver.DecisionClaimed)
	s.age(p.Key, p.Lease+driver.FenceMemory-time.Minute)
	s.mustClaim(other, driver.DecisionInFlight)
	s.age(p.Key, time.Minute)
	if res := s.mustClaim(other, driver.DecisionClaimed); !res.TookOver || res.Attempt != 2 || string(res.Fingerprint) != "v1: mine" {
		t.Errorf("the claim is %+v, want a takeover", res)
	}
}

// After a failover, the clock of the new server may be behind.
func TestFenceRisesAlthoughTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("key")
	won := s.mustClaim(p, driver.DecisionClaimed)
	_, err := s.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
	testenv.Must(t, err)
	s.age(p.Key, -time.Minute)
	ahead := won.Fence + time.Minute.Microseconds()
	if res := s.mustClaim(claimOf("key"), driver.DecisionClaimed); res.Fence != ahead+1 || res.Generation != ahead {
		t.Errorf("fence %d, generation %d; want %d, %d", res.Fence, res.Generation, ahead+1, ahead)
	}
}

func TestNewClaimIsKeptAsLongAsItsOutcomeWouldBe(t *testing.T) {
	t.Parallel()
	const twoCenturies = 200 * 365 * 24 * time.Hour
	b := setup(t)
	for name, c := range map[string]struct {
		claim                      driver.ClaimParams
		retention, tombstone, want time.Duration
	}{
		"only an endless tombstone": {claimOf("a"), 0, driver.RetainForever, 0},
		"a sum that overflows":      {claimOf("b"), twoCenturies, twoCenturies, 0},
		"an input that may expire":  {withInput(atMostOnceOf("c")), time.Hour, time.Hour, 2*time.Hour + time.Minute},
	} {
		c.claim.Retention = c.retention
		c.claim.Tombstone = c.tombstone
		b.mustClaim(c.claim, driver.DecisionClaimed)
		b.keeps(name, c.claim.Key, c.want)
	}
}
