package conformance

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

var contentionCases = []testCase{
	{
		"contention/one-of-many-claims",
		"When many callers claim a new key concurrently through several handles, exactly one claim is granted, and the " +
			"rest return DecisionInFlight.",
		needs{declaresLeases}, oneConcurrentClaimIsGranted,
	},
	{
		"contention/one-of-many-takes-over",
		"When many callers concurrently claim an AtLeastOnce key whose lease expired, exactly one claim is granted, and the " +
			"rest return DecisionInFlight.",
		needs{declaresAtLeastOnce}, oneConcurrentClaimTakesOver,
	},
	{
		"contention/one-of-many-runs-after-a-release",
		"When many callers concurrently claim a released key, exactly one claim is granted, and the rest return DecisionInFlight.",
		needs{declaresLeases}, oneClaimWinsAfterRelease,
	},
	{
		"contention/one-of-many-runs-after-the-retention",
		"When many callers concurrently claim a key whose outcome expired with no Tombstone period, exactly one claim is granted, and the " +
			"rest return DecisionInFlight.",
		needs{declaresLeases}, oneClaimWinsAfterRetention,
	},
	{
		"contention/owners-exclude-each-other",
		"When callers repeatedly claim and release the same key, it never has two owners at a time, and each owner receives " +
			"a higher Fence than the last.",
		needs{declaresLeases}, ownersExcludeEachOther,
	},
	{
		"contention/keys-do-not-disturb-each-other",
		"Concurrent claims on different new keys are all granted, and their owners can all complete them.",
		needs{declaresLeases}, distinctKeysAreIndependent,
	},
}

// wantOneOfManyGranted sends many concurrent copies of p, each with its own token. It checks that
// one is granted and that the rest receive the given decision.
func (s *suite) wantOneOfManyGranted(p driver.ClaimParams, others driver.Decision) {
	const n = 64
	handles := s.openHandles(4)
	var granted atomic.Int32
	s.runConcurrently(n, func(i int) {
		switch d := s.claimOn(handles[i%len(handles)], withNewToken(p)).Decision; d {
		case driver.DecisionClaimed:
			granted.Add(1)
		case others:
		default:
			s.Errorf("the decision is %v, want Claimed or %v", d, others)
		}
	})
	if g := granted.Load(); g != 1 {
		s.Errorf("%d of %d claims were granted, want 1", g, n)
	}
}

func oneConcurrentClaimIsGranted(s *suite) {
	s.wantOneOfManyGranted(s.claimParams(), driver.DecisionInFlight)
}

func oneConcurrentClaimTakesOver(s *suite) {
	s.wantGranted(atLeastOnceClaim(time.Millisecond))
	s.waitForExpiry(time.Millisecond)
	s.wantOneOfManyGranted(atLeastOnceClaim(longDuration), driver.DecisionInFlight)
}

func oneClaimWinsAfterRelease(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.release(p)
	s.wantOneOfManyGranted(p, driver.DecisionInFlight)
}

func oneClaimWinsAfterRetention(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	c := completeParams(p)
	c.Retention = time.Millisecond
	s.complete(c)
	s.waitForExpiry(c.Retention)
	s.wantOneOfManyGranted(p, driver.DecisionInFlight)
}

func ownersExcludeEachOther(s *suite) {
	handles := s.openHandles(4)
	var owners atomic.Int32
	var fence atomic.Int64
	s.runConcurrently(8, func(i int) {
		d := handles[i%len(handles)]
		for range 20 {
			p := s.claimParams()
			res := s.claimOn(d, p)
			if res.Decision != driver.DecisionClaimed {
				time.Sleep(time.Millisecond)
				continue
			}
			if n := owners.Add(1); n != 1 {
				s.Errorf("%d callers own the key at the same time", n)
			}
			if before := fence.Swap(res.Fence); res.Fence <= before {
				s.Errorf("the fence is %d, want more than the previous fence, %d", res.Fence, before)
			}
			time.Sleep(time.Millisecond) // give the others time to try claiming the key, which must fail
			owners.Add(-1)
			if _, err := d.Release(s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token}); err != nil {
				s.Errorf("Release returned %v", err)
			}
		}
	})
}

func distinctKeysAreIndependent(s *suite) {
	handles := s.openHandles(4)
	callers := s.claimsOfDistinctKeys(32)
	s.runConcurrently(len(callers), func(i int) {
		if res := s.claimOn(handles[i%len(handles)], callers[i]); res.Decision != driver.DecisionClaimed {
			s.Errorf("the claim of a key that nobody else claims returned %v", res.Decision)
		}
	})
	s.runConcurrently(len(callers), func(i int) {
		if _, err := handles[i%len(handles)].Complete(s.ctx, completeParams(callers[i])); err != nil {
			s.Errorf("Complete returned %v", err)
		}
	})
}

func (s *suite) claimsOfDistinctKeys(n int) []driver.ClaimParams {
	list := make([]driver.ClaimParams, n)
	for i := range list {
		list[i] = s.claimParams()
		list[i].Key = key(fmt.Sprint("contended", i))
	}
	return list
}
