package conformance

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

var purgingCases = []testCase{
	{
		"purging/leaves-what-is-kept",
		"Purge doesn't delete active claims, completed or uncertain records that haven't expired, or keys whose release or lease expiry " +
			"was less than FenceMemory ago.",
		needs{declaresLeases, isPurger}, purgeKeepsRetainedRecords,
	},
	{
		"purging/spares-fence-memory",
		"Purge keeps an abandoned claim's record for at least FenceMemory after its lease expires, even if its Retention is zero.",
		needs{declaresAtLeastOnce, isPurger, harnessCanAdvanceClock}, purgeWaitsForFenceMemory,
	},
	{
		"purging/deletes-what-is-over",
		"Unless the store deletes expired records itself, each Purge call deletes up to Limit records that no longer have to be kept, and " +
			"reports fewer than Limit only when none remain.",
		needs{declaresLeases, isPurger, harnessCanAdvanceClock}, purgeDeletesExpiredRecords,
	},
	{
		"purging/races-with-claims",
		"If Purge runs while several callers claim a key whose outcome expired with no Tombstone period, exactly one claim is granted, " +
			"and its owner can still complete it.",
		needs{declaresLeases, isPurger}, purgeRacesWithClaims,
	},
	{
		"purging/limit-is-above-zero",
		"Purge returns ErrInvalid if Limit is less than 1.",
		needs{isPurger}, purgeLimitIsChecked,
	},
}

func (s *suite) purge(limit int) int {
	p, _ := driver.As[driver.Purger](s.d)
	res, err := p.Purge(s.ctx, driver.PurgeParams{Limit: limit})
	if err != nil {
		s.Fatalf("Purge returned %v", err)
	}
	if res.Purged < 0 || res.Purged > limit {
		s.Errorf("%d records were purged with a limit of %d", res.Purged, limit)
	}
	return res.Purged
}

func purgeKeepsRetainedRecords(s *suite) {
	live, done, released := s.claimParams(), s.claimParams(), s.claimParams()
	done.Key, released.Key = key("done"), key("released")
	s.wantGranted(live)
	s.wantGranted(done)
	s.complete(completeParams(done))
	gen := s.wantGranted(released).Generation
	s.release(released)
	var expired driver.ClaimParams
	if declaresAtLeastOnce.isMet(s) {
		expired = atLeastOnceClaim(time.Millisecond)
		expired.Key = key("expired")
		s.wantGranted(expired)
	}
	var doubtful driver.ClaimParams
	if declaresAtMostOnce.isMet(s) {
		doubtful = atMostOnceClaim(time.Millisecond)
		doubtful.Key = key("doubtful")
		s.wantGranted(doubtful)
	}
	s.waitForExpiry(time.Millisecond)
	s.purge(100)
	s.wantDecision(driver.DecisionInFlight, withNewToken(live))
	s.complete(completeParams(live))
	s.wantDecision(driver.DecisionCompleted, withNewToken(done))
	if res := s.wantGranted(withNewToken(released)); res.Generation != gen || res.Attempt != 2 {
		s.Errorf("the released key's generation is %d, attempt %d; want %d, 2", res.Generation, res.Attempt, gen)
	}
	if declaresAtLeastOnce.isMet(s) && !s.wantGranted(withNewToken(expired)).TookOver {
		s.Errorf("the claim whose lease has expired was deleted")
	}
	if declaresAtMostOnce.isMet(s) {
		s.wantDecision(driver.DecisionUncertain, withNewToken(doubtful))
	}
}

func purgeWaitsForFenceMemory(s *suite) {
	p := atLeastOnceClaim(longDuration)
	keptUntil := s.elapsed() + p.Lease + driver.FenceMemory
	s.wantGranted(p)
	s.advance(p.Lease) // waitForExpiry would add the clock skew, and so go beyond keptUntil
	s.advanceToEndOfFenceMemory()
	s.purge(100)
	if res := s.wantGranted(withNewToken(p)); !res.TookOver || res.Attempt != 2 {
		s.reportMissingRecordf(keptUntil, "TookOver %v, attempt %d: the claim whose lease has expired was deleted", res.TookOver, res.Attempt)
	}
}

func purgeDeletesExpiredRecords(s *suite) {
	const n = 7
	for i := range n {
		p := s.claimParams()
		p.Key = key(fmt.Sprint("over", i))
		s.wantGranted(p)
		s.complete(completeParams(p))
	}
	keep := s.claimParams()
	s.wantGranted(keep)
	c := completeParams(keep)
	c.Retention = driver.RetainForever
	s.complete(c)
	s.waitForExpiry(longDuration + driver.FenceMemory)

	var purged int
	for {
		k := s.purge(3)
		purged += k
		if k < 3 {
			break
		}
	}
	if purged > n {
		s.Errorf("%d records were purged, want at most %d", purged, n)
	}
	if k := s.purge(100); k != 0 {
		s.Errorf("Purge deleted %d more records after it had returned fewer than Limit, want 0", k)
	}
	s.wantDecision(driver.DecisionCompleted, withNewToken(keep))
	for i := range n {
		p := s.claimParams()
		p.Key = key(fmt.Sprint("over", i))
		if res := s.wantGranted(p); res.Attempt != 1 {
			s.Errorf("the claim of a purged key has attempt %d, want 1", res.Attempt)
		}
	}
	if purged == 0 {
		s.wantStoreDeletesRecordsItself()
	}
}

// wantStoreDeletesRecordsItself looks for two kinds of records that a store can't just hide: an
// outcome that Harness.Contains finds, and an abandoned claim, which can be taken over until it's
// deleted.
func (s *suite) wantStoreDeletesRecordsItself() {
	_, _, outcome := s.storeUniqueOutcome("expired", longDuration, 0)
	abandoned := withKeyID(atLeastOnceClaim(longDuration), "abandoned")
	if declaresAtLeastOnce.isMet(s) {
		s.wantGranted(abandoned)
	}
	s.waitForExpiry(severalWeeks)
	s.purge(100)

	if s.h.Contains != nil && s.h.Contains(s, s.d, outcome) {
		s.Errorf("neither Purge nor the store deleted an outcome that expired weeks ago")
	}
	if declaresAtLeastOnce.isMet(s) && s.wantGranted(withNewToken(abandoned)).Attempt != 1 {
		s.Errorf("neither Purge nor the store deleted a claim that was abandoned weeks ago")
	}
}

func purgeRacesWithClaims(s *suite) {
	handles := s.openHandles(4)
	for round := range 5 {
		p := s.claimParams()
		p.Key = key(fmt.Sprint("round", round))
		s.wantGranted(p)
		c := completeParams(p)
		c.Retention = time.Millisecond
		s.complete(c)
		s.waitForExpiry(c.Retention)
		if s.h.canAdvanceClock() {
			s.waitForExpiry(driver.FenceMemory)
		}
		var granted atomic.Int32
		var mu sync.Mutex
		var winner driver.ClaimParams
		s.runConcurrently(16, func(i int) {
			if i%4 == 3 {
				s.purge(10)
				return
			}
			q := withNewToken(p)
			if s.claimOn(handles[i%len(handles)], q).Decision == driver.DecisionClaimed {
				granted.Add(1)
				mu.Lock()
				winner = q
				mu.Unlock()
			}
		})
		if n := granted.Load(); n != 1 {
			s.Fatalf("%d claims were granted, want 1", n)
		}
		s.complete(completeParams(winner))
	}
}

func purgeLimitIsChecked(s *suite) {
	p, _ := driver.As[driver.Purger](s.d)
	for _, limit := range []int{0, -1} {
		if _, err := p.Purge(s.ctx, driver.PurgeParams{Limit: limit}); !errors.Is(err, driver.ErrInvalid) {
			s.Errorf("Purge with a limit of %d returned %v, want ErrInvalid", limit, err)
		}
	}
}
