package conformance

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

var lateOwnerCases = []testCase{
	{
		"contention/late-completion-or-takeover",
		"If an owner calls Complete after its AtLeastOnce lease expires while other callers claim the key, either Complete succeeds or " +
			"exactly one claim is granted, but not both.",
		needs{declaresAtLeastOnce}, lateCompleteRacesWithTakeover,
	},
	{
		"contention/late-renewal-or-takeover",
		"If an owner calls Renew after its AtLeastOnce lease expires while other callers claim the key, either Renew succeeds and no " +
			"claim is granted, or Renew returns ErrLost and exactly one is granted.",
		needs{declaresAtLeastOnce}, lateRenewRacesWithTakeover,
	},
	{
		"contention/late-release-or-takeover",
		"If an owner calls Release after its AtLeastOnce lease expires while other callers claim the key, at most one claim is granted, " +
			"and Release succeeds or returns ErrLost without undoing that claim.",
		needs{declaresAtLeastOnce}, lateReleaseRacesWithTakeover,
	},
}

func lateCompleteRacesWithTakeover(s *suite) {
	handles := s.openHandles(4)
	for round := range 10 {
		p := atLeastOnceClaim(time.Millisecond)
		p.Key = key(fmt.Sprint("round", round))
		s.wantGranted(p)
		s.waitForExpiry(p.Lease)
		p.Lease = longDuration
		var completed, granted atomic.Int32
		s.runConcurrently(8, func(i int) {
			d := handles[i%len(handles)]
			if i == 0 {
				if _, err := d.Complete(s.ctx, completeParams(p)); err == nil {
					completed.Add(1)
				}
				return
			}
			if s.claimOn(d, withNewToken(p)).Decision == driver.DecisionClaimed {
				granted.Add(1)
			}
		})
		if c, g := completed.Load(), granted.Load(); c+g != 1 {
			s.Errorf("the owner completed %d times and %d claims took over; want exactly one success", c, g)
		}
	}
}

// raceLateOwnerWithTakeover runs several rounds in which an owner with an expired lease makes its
// call while others claim the key. checkRound receives the owner's error and the claims that were
// granted.
func (s *suite) raceLateOwnerWithTakeover(
	call func(d driver.Driver, p driver.ClaimParams) error,
	checkRound func(p driver.ClaimParams, err error, winners []driver.ClaimParams),
) {
	handles := s.openHandles(4)
	for round := range 10 {
		p := withKeyID(atLeastOnceClaim(time.Millisecond), fmt.Sprint("round", round))
		s.wantGranted(p)
		s.waitForExpiry(p.Lease)
		callers := make([]driver.ClaimParams, 8)
		granted := make([]bool, len(callers))
		var err error
		s.runStaggered(round, len(callers), func(i int) {
			d := handles[i%len(handles)]
			if i == 0 {
				err = call(d, p)
				return
			}
			callers[i] = withNewToken(p)
			callers[i].Lease = longDuration
			granted[i] = s.claimOn(d, callers[i]).Decision == driver.DecisionClaimed
		})
		var winners []driver.ClaimParams
		for i, c := range callers {
			if granted[i] {
				winners = append(winners, c)
			}
		}
		checkRound(p, err, winners)
	}
}

func lateRenewRacesWithTakeover(s *suite) {
	s.raceLateOwnerWithTakeover(func(d driver.Driver, p driver.ClaimParams) error {
		_, err := d.Renew(s.ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: longDuration})
		return err
	}, func(p driver.ClaimParams, err error, winners []driver.ClaimParams) {
		owner := p
		switch {
		case err == nil && len(winners) == 0:
		case errors.Is(err, driver.ErrLost) && len(winners) == 1:
			owner = winners[0]
		default:
			s.Fatalf("the renewal returned %v, and %d claims took over; want one of them", err, len(winners))
		}
		s.wantDecision(driver.DecisionInFlight, withNewToken(p))
		s.complete(completeParams(owner))
	})
}

func lateReleaseRacesWithTakeover(s *suite) {
	s.raceLateOwnerWithTakeover(func(d driver.Driver, p driver.ClaimParams) error {
		_, err := d.Release(s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token})
		return err
	}, func(p driver.ClaimParams, err error, winners []driver.ClaimParams) {
		if len(winners) > 1 || err != nil && !errors.Is(err, driver.ErrLost) {
			s.Fatalf("the release returned %v, and %d claims were granted, want at most one", err, len(winners))
		}
		if len(winners) == 0 { // all claims came before the release
			s.wantGranted(withNewToken(p))
			return
		}
		s.wantDecision(driver.DecisionInFlight, withNewToken(p))
		s.complete(completeParams(winners[0]))
	})
}
