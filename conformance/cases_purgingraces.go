package conformance

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
)

// A purge that finds a record and deletes it in a second step has to check that it's still the same
// record.
var purgingRaceCases = []testCase{
	{
		"purging/races-with-new-outcomes",
		"If an expired key is claimed and completed again while Purge is running, the new outcome survives.",
		needs{declaresLeases, isPurger, harnessCanAdvanceClock}, purgeRacesWithNewOutcomes,
	},
	{
		"purging/races-with-a-commit",
		"If Purge starts while a transaction is reusing an expired key, the outcome that the transaction commits survives.",
		needs{declaresExactlyOnce, isPurger, harnessCanAdvanceClock}, purgeRacesWithCommit,
	},
}

// purgeDuringRace purges once. A purge may lose a conflict with another call.
func (s *suite) purgeDuringRace(d driver.Driver) {
	p, _ := driver.As[driver.Purger](d)
	if _, err := p.Purge(s.ctx, driver.PurgeParams{Limit: 100}); err != nil && !isTransient(err) {
		s.Errorf("Purge returned %v", err)
	}
}

var newOutcome = []byte("the new outcome")

func newOutcomeParams(p driver.ClaimParams) driver.CompleteParams {
	c := completeParams(p)
	c.Outcome = newOutcome
	c.Retention = driver.RetainForever
	return c
}

// storeNewOutcome claims and completes a free key. It repeats both calls if one loses a conflict
// with the purge.
func (s *suite) storeNewOutcome(p driver.ClaimParams) {
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		res, err := s.d.Claim(s.ctx, p)
		if err == nil && res.Decision != driver.DecisionClaimed && !res.Own {
			s.Fatalf("the claim of an expired key returned %v, want Claimed", res.Decision)
		}
		if err == nil {
			_, err = s.d.Complete(s.ctx, newOutcomeParams(p))
		}
		if err == nil {
			return
		}
		if !isTransient(err) || time.Since(began) > longDuration {
			s.Fatalf("Claim or Complete returned %v during a purge", err)
		}
	}
}

func (s *suite) wantNewOutcome(k driver.Key, res driver.ClaimResult) {
	if res.Decision != driver.DecisionCompleted || !bytes.Equal(res.Outcome, newOutcome) {
		s.Fatalf("after the purge, the claim of %q returned %v with %q, want Completed with %q", k.ID, res.Decision, res.Outcome, newOutcome)
	}
}

func purgeRacesWithNewOutcomes(s *suite) {
	const rounds, keysPerRound = 12, 6
	peer := s.openPeer()

	var writeTook time.Duration
	for round := range rounds {
		claims := make([]driver.ClaimParams, keysPerRound)
		for i := range claims {
			began := time.Now()
			claims[i] = withKeyID(s.claimParams(), fmt.Sprint("round ", round, " key ", i))
			s.wantGranted(claims[i])
			c := completeParams(claims[i])
			if i%2 == 1 && declaresTombstone.isMet(s) {
				c.Tombstone = longDuration
			}
			s.complete(c)
			writeTook = time.Since(began)
		}
		s.waitForExpiry(2*longDuration + driver.FenceMemory)

		// The purge starts before, with, or after the claims, depending on the round.
		purgeDelay := min(max(writeTook, 100*time.Microsecond), time.Second) * time.Duration(round%4-1) / 2
		s.runConcurrently(keysPerRound+1, func(i int) {
			if i == keysPerRound {
				time.Sleep(purgeDelay)
				s.purgeDuringRace(peer)
				return
			}
			time.Sleep(-purgeDelay)
			s.storeNewOutcome(withNewToken(claims[i]))
		})
		for _, p := range claims {
			s.wantNewOutcome(p.Key, s.claim(withNewToken(p)))
		}
	}
}

func purgeRacesWithCommit(s *suite) {
	peer := s.openPeer()
	for range 3 {
		id := newID()
		p := exactlyOnceClaim(id)
		s.transact(p, s.effectFunc(p, id))
		s.waitForExpiry(2*longDuration + driver.FenceMemory)

		purged := make(chan struct{})
		startPurge := sync.OnceFunc(func() {
			go func() {
				defer close(purged)
				defer s.recoverPanic()
				s.purgeDuringRace(peer)
			}()
		})
		p = withNewToken(p)
		s.transactUntilFinal(s.d, p, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
			startPurge()
			select {
			case <-purged:
			case <-time.After(2 * s.shortDuration()): // the purge may wait for the transaction
			}
			return newOutcomeParams(p), nil
		})
		startPurge()
		<-purged

		again := withNewToken(p)
		s.wantNewOutcome(p.Key, s.transactUntilFinal(s.d, again, s.effectFunc(again, id)).Claim)
	}
}
