package conformance

import (
	"time"

	"github.com/idem-go/idem/driver"
)

var fencingCases = []testCase{
	{
		"fencing/first-fence-is-the-clock",
		"A key's first Fence is the store's current time in Unix microseconds, to within a minute of ClaimedAt.",
		needs{declaresLeases}, firstFenceIsStoreTime,
	},
	{
		"fencing/rises-however-a-claim-ends",
		"Each newly granted claim on a key receives a higher Fence than the last, whether the last claim was released, its lease expired, " +
			"or its outcome expired.",
		needs{declaresAtLeastOnce}, fenceRisesWithEachClaim,
	},
	{
		"fencing/rises-after-a-forgotten-record",
		"After ResolveForget, the key's next claim still receives a higher Fence than its earlier claims.",
		needs{declaresLeases, isResolver}, fenceRisesAfterForget,
	},
	{
		"fencing/rises-after-a-purge",
		"After a record expires and Purge runs, the key's next claim still receives a higher Fence than its earlier claim.",
		needs{declaresLeases, isPurger, harnessCanAdvanceClock}, fenceRisesAfterPurge,
	},
	{
		"fencing/generation-outlives-attempts",
		"A key keeps its Generation when it's claimed again after a release or an expired lease, but once its outcome expires, the " +
			"next claim starts a higher Generation with Attempt set to 1.",
		needs{declaresAtLeastOnce}, generationOutlivesAttempts,
	},
}

func firstFenceIsStoreTime(s *suite) {
	res := s.wantGranted(s.claimParams())
	if d := time.UnixMicro(res.Fence).Sub(res.ClaimedAt).Abs(); d > longDuration {
		s.Errorf("the fence %d, read as Unix microseconds, is %v away from ClaimedAt, %v", res.Fence, d, res.ClaimedAt)
	}
}

// risingFenceChecker returns a function that checks that each claim has a higher fence than the
// previous one.
func (s *suite) risingFenceChecker() func(after string, res driver.ClaimResult) {
	var last int64
	return func(after string, res driver.ClaimResult) {
		if res.Fence <= last {
			s.Errorf("after %s, the fence is %d, want more than the previous fence, %d", after, res.Fence, last)
		}
		last = res.Fence
	}
}

func fenceRisesWithEachClaim(s *suite) {
	rises := s.risingFenceChecker()
	p := atLeastOnceClaim(time.Millisecond)
	rises("nothing", s.wantGranted(p))
	for range 3 {
		s.release(p)
		p = withNewToken(p)
		rises("a release", s.wantGranted(p))
		s.waitForExpiry(p.Lease)
		p = withNewToken(p)
		rises("the end of the lease", s.wantGranted(p))
		c := completeParams(p)
		c.Retention = time.Millisecond
		s.complete(c)
		s.waitForExpiry(c.Retention)
		p = withNewToken(p)
		rises("a completion", s.wantGranted(p))
	}
}

func fenceRisesAfterForget(s *suite) {
	rises := s.risingFenceChecker()
	p := s.claimParams()
	for range 5 { // fast enough that the clock may not advance
		res := s.wantGranted(p)
		rises("a forget", res)
		s.complete(completeParams(p))
		s.wantResolved(p, res.Fence, driver.ResolveForget)
		p = withNewToken(p)
	}
}

func fenceRisesAfterPurge(s *suite) {
	rises := s.risingFenceChecker()
	p := s.claimParams()
	for range 2 {
		rises("a purge", s.wantGranted(p))
		s.complete(completeParams(p))
		s.waitForExpiry(longDuration + driver.FenceMemory)
		s.purge(100)
		p = withNewToken(p)
	}
}

func generationOutlivesAttempts(s *suite) {
	p := atLeastOnceClaim(time.Millisecond)
	first := s.wantGranted(p)
	s.waitForExpiry(p.Lease)
	p = withNewToken(p)
	s.wantGranted(p)
	s.release(p)
	p = withNewToken(p)
	if res := s.wantGranted(p); res.Generation != first.Generation || res.Attempt != 3 {
		s.Errorf("after a takeover and a release: generation %d, attempt %d; want %d, 3",
			res.Generation, res.Attempt, first.Generation)
	}
	c := completeParams(p)
	c.Retention = time.Millisecond
	s.complete(c)
	s.waitForExpiry(c.Retention)
	res := s.wantGranted(withNewToken(p))
	if res.Generation != res.Fence || res.Generation <= first.Generation || res.Attempt != 1 || res.TookOver {
		s.Errorf("after the retention of the outcome: generation %d, fence %d, attempt %d, TookOver %v; want a new generation, attempt 1",
			res.Generation, res.Fence, res.Attempt, res.TookOver)
	}
	if len(res.Outcome) != 0 {
		s.Errorf("the claim returned the outcome %q of the previous generation", res.Outcome)
	}
}
