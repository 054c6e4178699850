package conformance

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

var resolvingRaceCases = []testCase{
	{
		"resolving/one-of-many-applies",
		"When many callers concurrently send ResolveCompleted or ResolveNotRun for the same uncertain record with its current Fence, " +
			"exactly one call is applied.",
		needs{declaresAtMostOnce, isResolver}, oneConcurrentResolveApplies,
	},
	{
		"resolving/late-owner-or-operator",
		"If an owner calls Complete after its AtMostOnce lease expires while someone else sends ResolveNotRun, either Complete succeeds " +
			"and Resolve isn't applied, or Resolve is applied and Complete returns ErrLost.",
		needs{declaresAtMostOnce, isResolver}, lateCompleteRacesWithResolve,
	},
}

// tryResolveOn calls Resolve on d, and reports whether the action was applied.
func (s *suite) tryResolveOn(d driver.Driver, p driver.ResolveParams) bool {
	r, _ := driver.As[driver.Resolver](d)
	res, err := r.Resolve(s.ctx, p)
	if err != nil {
		s.Errorf("Resolve returned %v", err)
	}
	return res.Applied
}

// makeUncertainKeyWithID claims the key under AtMostOnce and lets its lease expire. It returns the
// claim and its result.
func (s *suite) makeUncertainKeyWithID(id string) (driver.ClaimParams, driver.ClaimResult) {
	p := withKeyID(atMostOnceClaim(time.Millisecond), id)
	won := s.wantGranted(p)
	s.waitForExpiry(p.Lease)
	return p, won
}

func oneConcurrentResolveApplies(s *suite) {
	handles := s.openHandles(4)
	for round := range 10 {
		p, won := s.makeUncertainKeyWithID(fmt.Sprint("round", round))
		var applied atomic.Int32
		s.runStaggered(round, 8, func(i int) {
			action := []driver.ResolveAction{driver.ResolveCompleted, driver.ResolveNotRun}[i%2]
			if s.tryResolveOn(handles[i/2], resolveParams(p, won.Fence, action)) {
				applied.Add(1)
			}
		})
		if n := applied.Load(); n != 1 {
			s.Errorf("%d calls of Resolve were applied, want 1", n)
		}
	}
}

func lateCompleteRacesWithResolve(s *suite) {
	handles := s.openHandles(4)
	for round := range 10 {
		p, won := s.makeUncertainKeyWithID(fmt.Sprint("round", round))
		var err error
		var applied bool
		s.runStaggered(round, 2, func(i int) {
			d := handles[(i+round)%len(handles)]
			if i == 0 {
				_, err = d.Complete(s.ctx, completeParams(p))
				return
			}
			applied = s.tryResolveOn(d, resolveParams(p, won.Fence, driver.ResolveNotRun))
		})
		switch {
		case applied && errors.Is(err, driver.ErrLost):
			s.wantGranted(withNewToken(p))
		case !applied && err == nil:
			s.wantDecision(driver.DecisionCompleted, withNewToken(p))
		default:
			s.Errorf("Complete returned %v, and Resolve was applied: %v; want exactly one success", err, applied)
		}
	}
}
