package conformance

import (
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

var formatCases = []testCase{
	{
		"formats/newer-record-is-left-alone",
		"If a claim's Format is lower than the record's, Claim returns ErrNewerFormat and changes nothing, whether the record is " +
			"claimed, completed, uncertain, or released.",
		needs{declaresLeases}, newerFormatIsRefused,
	},
	{
		"formats/older-record-is-served",
		"Claim accepts a record whose Format is lower than the claim's, and stores the higher Format if it takes over an expired lease, " +
			"but not if it refuses the claim.",
		needs{declaresLeases}, olderFormatIsAccepted,
	},
}

func newerFormatIsRefused(s *suite) {
	for what, end := range inKeyOrder(map[string]func(p driver.ClaimParams){
		"live":      func(driver.ClaimParams) {},
		"completed": func(p driver.ClaimParams) { s.complete(completeParams(p)) },
		"uncertain": func(p driver.ClaimParams) { s.complete(uncertainCompleteParams(p)) },
	}) {
		p := s.claimParams()
		p.Key, p.Format = key(what), testFormat+1
		s.wantGranted(p)
		end(p)
		s.wantRecordUnchanged(p, func() { s.wantErrNewerFormat(what, p) })
	}
	released := s.claimParams()
	released.Key, released.Format = key("released"), testFormat+1
	gen := s.wantGranted(released).Generation
	s.release(released)
	s.wantErrNewerFormat("released", released)
	if res := s.wantGranted(withNewToken(released)); res.Generation != gen || res.Attempt != 2 {
		s.Errorf("released: generation %d, attempt %d; want %d, 2", res.Generation, res.Attempt, gen)
	}
	if declaresAtLeastOnce.isMet(s) {
		p := atLeastOnceClaim(time.Millisecond)
		p.Key, p.Format = key("expired"), testFormat+1
		s.wantGranted(p)
		s.waitForExpiry(p.Lease)
		s.wantErrNewerFormat("expired", p)
		s.renew(p, longDuration) // the owner must still own the key
	}
}

// wantErrNewerFormat checks that claims with a lower format return ErrNewerFormat.
func (s *suite) wantErrNewerFormat(what string, p driver.ClaimParams) {
	for _, old := range []driver.ClaimParams{p, withNewToken(p)} { // with the owner's token, then with another
		old.Format = testFormat
		if res, err := s.d.Claim(s.ctx, old); !errors.Is(err, driver.ErrNewerFormat) {
			s.Errorf("%s: the claim with a lower format returned %v, %v; want ErrNewerFormat", what, res.Decision, err)
		}
	}
}

func olderFormatIsAccepted(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	next := withNewToken(p)
	next.Format = testFormat + 1
	if res := s.wantDecision(driver.DecisionInFlight, next); res.Format != testFormat {
		s.Errorf("in flight the format is %d, want %d", res.Format, testFormat)
	}
	s.complete(completeParams(p))
	if res := s.wantDecision(driver.DecisionCompleted, next); res.Format != testFormat {
		s.Errorf("after the completion the format is %d, want %d", res.Format, testFormat)
	}
	if !declaresAtLeastOnce.isMet(s) {
		return
	}
	p = atLeastOnceClaim(time.Millisecond)
	p.Key = key("expired")
	s.wantGranted(p)
	s.waitForExpiry(p.Lease)
	next = withNewToken(p)
	next.Format = testFormat + 1
	if res := s.wantGranted(next); !res.TookOver || res.Format != testFormat+1 {
		s.Errorf("TookOver %v, format %d; want a takeover in format %d", res.TookOver, res.Format, testFormat+1)
	}
	s.wantErrNewerFormat("taken over", next)
}
