package conformance

import (
	"bytes"
	"context"
	"math/rand/v2"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

var inputCases = []testCase{
	{
		"inputs/largest-is-kept-whole",
		"If an Input is idem.MaxResumableInput bytes long (or MaxOutcome, if that's a lower limit), it survives Claim, Renew, Release, " +
			"Resolve, and Schedule intact, so Unfinished, Inspect, and Claim return all of it, and SameInput compares all of it.",
		needs{declaresAtLeastOnce, isResumer}, largestInputIsKeptWhole,
	},
}

// largestInput returns the largest input that the engine would send, made of bytes that don't
// compress. The engine applies the outcome size limit to inputs too.
func (s *suite) largestInput() []byte {
	size := idem.MaxResumableInput
	if s.caps.MaxOutcome > 0 {
		size = min(size, s.caps.MaxOutcome)
	}
	input := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(input) // never fails
	return input
}

// wantStoredInput checks that p's key is unfinished and still has p's input.
func (s *suite) wantStoredInput(when string, p driver.ClaimParams) {
	s.waitForExpiry(time.Millisecond)
	var listed []byte
	for _, k := range s.listUnfinished() {
		if k.Key == p.Key {
			listed = k.Input
		}
	}
	s.wantSameInput(when+", Unfinished", listed, p.Input)

	if inspector, ok := driver.As[driver.Inspector](s.d); ok && declaresDueAt.isMet(s) {
		res, err := inspector.Inspect(s.ctx, driver.InspectParams{Key: p.Key, Unfinished: true})
		if err != nil {
			s.Fatalf("Inspect returned %v", err)
		}
		s.wantSameInput(when+", Inspect", res.Input, p.Input)
	}
}

func (s *suite) wantSameInput(what string, got, want []byte) {
	if !bytes.Equal(got, want) {
		s.Fatalf("%s returned an input of %d bytes that differs from the %d that were stored", what, len(got), len(want))
	}
}

func largestInputIsKeptWhole(s *suite) {
	input := s.largestInput()
	claimWithInput := func(id string) driver.ClaimParams {
		p := resumableClaim(id, time.Millisecond)
		p.Input = input
		return p
	}

	for _, d := range s.openHandles(2) {
		p := claimWithInput(newID())
		s.claimOn(d, p)
		s.wantStoredInput("after the first claim", p)
		s.complete(completeParams(p))
	}

	p := claimWithInput("key")
	earlier := atLeastOnceClaim(longDuration)
	s.wantGranted(earlier)
	s.release(earlier)
	s.wantGranted(p)
	s.wantStoredInput("after a second claim", p)

	next := atLeastOnceClaim(time.Millisecond)
	if res := s.wantGranted(next); declaresFirstInput.isMet(s) {
		s.wantSameInput("a takeover", res.Input, input)
	}
	s.renew(next, time.Millisecond)
	s.wantStoredInput("after a takeover and a renewal", p)
	s.releaseWithUnfinished(next, true)
	s.wantStoredInput("after a release", p)

	if declaresFirstInput.isMet(s) {
		other := withNewToken(p)
		other.SameInput = true
		other.Input = bytes.Clone(input)
		other.Input[len(input)-1]++
		s.wantDecision(driver.DecisionInFlight, other)
	}

	if declaresAtMostOnce.isMet(s) && isResolver.isMet(s) {
		next = atMostOnceClaim(longDuration)
		fence := s.wantGranted(next).Fence
		s.complete(uncertainCompleteParams(next))
		s.wantResolved(next, fence, driver.ResolveNotRun)
		s.wantStoredInput("after an unknown outcome was resolved", p)
	}

	if declaresExactlyOnce.isMet(s) && isScheduler.isMet(s) {
		job := claimWithInput("job")
		s.inTransaction(s.ctx, "outer", func(ctx context.Context) error {
			s.schedule(ctx, job, driver.DecisionClaimed)
			return nil
		})
		s.wantStoredInput("after Schedule", job)
	}
}
