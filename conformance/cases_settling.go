package conformance

import (
	"bytes"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

var claimEndCases = []testCase{
	{
		"settling/completing-twice-keeps-the-first-outcome",
		"Calling Complete again with the same token succeeds with Already set and the original CompletedAt, and keeps the first outcome " +
			"and its retention period.",
		needs{declaresLeases}, secondCompleteChangesNothing,
	},
	{
		"settling/releasing-twice-succeeds",
		"If no one has claimed a key since its release, calling Release again with the same token succeeds.",
		needs{declaresLeases}, secondReleaseSucceeds,
	},
	{
		"settling/completed-claim-cannot-be-renewed-or-released",
		"After Complete, calling Renew or Release with the same token returns ErrLost and changes nothing.",
		needs{declaresLeases}, completedClaimIsFinal,
	},
	{
		"settling/released-claim-cannot-be-completed-or-renewed",
		"After Release, calling Complete or Renew with the same token returns ErrLost, and so does Release once another caller claims the key.",
		needs{declaresLeases}, releasedClaimIsFinal,
	},
	{
		"settling/absent-record-is-lost",
		"If a key has no record, Complete, Release, and Renew return ErrLost and don't create one.",
		needs{declaresLeases}, missingRecordIsErrLost,
	},
	{
		"settling/stranger-changes-nothing",
		"Given a token that isn't the owner's, Complete, Release, and Renew return ErrLost and leave the record unchanged.",
		needs{declaresLeases}, wrongTokenChangesNothing,
	},
	{
		"settling/renew-never-shortens",
		"Renew extends a lease to the given duration from now, but doesn't shorten a lease that already has more time left.",
		needs{declaresLeases}, renewNeverShortens,
	},
	{
		"settling/second-claim-is-renewed-like-the-first",
		"If a key is released and claimed again, the new owner can extend its lease with Renew.",
		needs{declaresLeases}, secondClaimIsRenewed,
	},
	{
		"settling/any-handle-settles",
		"An owner can renew, release, or complete its claim through a different handle from the one that granted it.",
		needs{declaresLeases}, anyHandleEndsClaim,
	},
	{
		"settling/broken-parameters-are-refused",
		"Given parameters that fail their Validate method, such as a negative duration, Complete, Release, and Renew return ErrInvalid " +
			"and change nothing.",
		needs{declaresLeases}, invalidClaimEndIsRefused,
	},
}

func secondCompleteChangesNothing(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	first := s.complete(completeParams(p))
	if first.Already {
		s.Errorf("the first completion returned Already true, want false")
	}
	second := completeParams(p)
	second.Outcome, second.Retention = []byte("another outcome"), 10*longDuration
	s.wantRecordUnchanged(p, func() {
		res := s.complete(second)
		if !res.Already {
			s.Errorf("the second completion returned Already false, want true")
		}
		s.wantSameTime("CompletedAt", res.CompletedAt, first.CompletedAt)
	})
	res := s.wantDecision(driver.DecisionCompleted, withNewToken(p))
	if !bytes.Equal(res.Outcome, testOutcome) {
		s.Errorf("the outcome is %q, want the first, %q", res.Outcome, testOutcome)
	}
	s.wantPositiveAtMost("LifeLeft", res.LifeLeft, longDuration)
}

func secondReleaseSucceeds(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.release(p)
	s.release(p)
}

func completedClaimIsFinal(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.complete(completeParams(p))
	s.wantRecordUnchanged(p, func() { s.wantErrLost(p, "Renew", "Release") })
}

func releasedClaimIsFinal(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.release(p)
	s.wantErrLost(p, "Complete", "Renew")
	next := withNewToken(p)
	s.wantGranted(next)
	s.wantRecordUnchanged(p, func() { s.wantErrLost(p, "Complete", "Renew", "Release") })
	s.complete(completeParams(next))
}

func missingRecordIsErrLost(s *suite) {
	p := s.claimParams()
	s.wantErrLost(p, "Complete", "Release", "Renew")
	if res := s.wantGranted(p); res.Attempt != 1 {
		s.Errorf("the first claim has attempt %d, want 1", res.Attempt)
	}
}

func wrongTokenChangesNothing(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.wantRecordUnchanged(p, func() { s.wantErrLost(withNewToken(p), "Complete", "Release", "Renew") })
	s.complete(completeParams(p))
	s.wantRecordUnchanged(p, func() { s.wantErrLost(withNewToken(p), "Complete", "Release", "Renew") })
}

func renewNeverShortens(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	res := s.renew(p, 10*longDuration)
	s.wantPositiveAtMost("LeaseLeft after prolonging", res.LeaseLeft, 10*longDuration)
	res = s.renew(p, time.Millisecond)
	if least := 10*longDuration - s.elapsed() - time.Second; res.LeaseLeft < least {
		s.Errorf("a short renewal left %v of the lease, want at least %v", res.LeaseLeft, least)
	}
	dup := s.wantDecision(driver.DecisionInFlight, withNewToken(p))
	if least := 10*longDuration - s.elapsed() - time.Second; dup.LeaseLeft < least {
		s.Errorf("another caller sees %v left of the lease, want at least %v", dup.LeaseLeft, least)
	}
}

func secondClaimIsRenewed(s *suite) {
	p := s.claimParams()
	p.Lease = s.shortDuration()
	s.wantGranted(p)
	s.renew(p, s.shortDuration())
	s.release(p)
	p = withNewToken(p)
	s.wantGranted(p)
	s.renew(p, longDuration)
	s.waitForExpiry(2 * s.shortDuration())
	s.wantDecision(driver.DecisionInFlight, withNewToken(p))
	s.complete(completeParams(p))
}

func anyHandleEndsClaim(s *suite) {
	other := s.openPeer()
	p := s.claimParams()
	s.wantGranted(p)
	if _, err := other.Renew(s.ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: longDuration}); err != nil {
		s.Errorf("Renew through another handle returned %v", err)
	}
	if _, err := other.Release(s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token}); err != nil {
		s.Errorf("Release through another handle returned %v", err)
	}
	p = withNewToken(p)
	s.wantGranted(p)
	if _, err := other.Complete(s.ctx, completeParams(p)); err != nil {
		s.Errorf("Complete through another handle returned %v", err)
	}
	s.wantDecision(driver.DecisionCompleted, withNewToken(p))
}

func invalidClaimEndIsRefused(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	invalid := func(what string, err error) {
		if !errors.Is(err, driver.ErrInvalid) {
			s.Errorf("%s returned %v, want ErrInvalid", what, err)
		}
	}
	s.wantRecordUnchanged(p, func() {
		for what, spoil := range inKeyOrder(map[string]func(c *driver.CompleteParams){
			"no state":               func(c *driver.CompleteParams) { c.To = 0 },
			"no outcome":             func(c *driver.CompleteParams) { c.Outcome = nil },
			"an uncertain outcome":   func(c *driver.CompleteParams) { c.To = driver.StateUncertain },
			"no retention":           func(c *driver.CompleteParams) { c.Retention = 0 },
			"a tombstone below zero": func(c *driver.CompleteParams) { c.Tombstone = -1 },
			"no format":              func(c *driver.CompleteParams) { c.Format = 0 },
		}) {
			c := completeParams(p)
			spoil(&c)
			_, err := s.d.Complete(s.ctx, c)
			invalid("completing with "+what, err)
		}
		for _, d := range []time.Duration{0, -time.Second} {
			_, err := s.tryRenew(p, d)
			invalid("renewing for "+d.String(), err)
		}
		_, err := s.d.Release(s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: -1})
		invalid("releasing with a keep below zero", err)
	})
}
