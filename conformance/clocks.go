package conformance

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
)

// In a bubble of testing/synctest, the clock begins in the year 2000. The backend is outside of the bubble, and its
// clock shows the real time. So a handle that is opened in a bubble is like one in an application whose clock is
// decades behind.

var clockCases = []testCase{
	{
		"clocks/lease-is-the-backends",
		"Leases depend only on the store's clock: handles in applications whose clocks differ by decades see the same lease.",
		needs{declaresAtLeastOnce, skewed}, leaseIsTheBackends,
	},
	{
		"clocks/outcome-is-the-backends",
		"Retentions depend only on the store's clock: handles in applications whose clocks differ by decades see the same retention.",
		needs{declaresLeases, skewed}, outcomeIsTheBackends,
	},
	{
		"clocks/guard-is-the-backends",
		"The store's clock decides when an AtMostOnce key becomes uncertain, and for how long: handles in applications whose " +
			"clocks differ by decades see the same.",
		needs{declaresAtMostOnce, skewed}, guardIsTheBackends,
	},
	{
		"clocks/transaction-is-the-backends",
		"All times that a transaction stores come from the store's clock: handles in applications whose clocks differ by " +
			"decades see the same times.",
		needs{declaresExactlyOnce, skewed}, transactionIsTheBackends,
	},
}

// behind runs f with another handle of the store, in a bubble whose clock is decades behind.
func (s *suite) behind(f func(b *suite)) {
	t, ok := s.TB.(*testing.T)
	if !ok {
		s.Fatalf("this case needs a *testing.T, but got a %T", s.TB)
	}
	ended := make(chan *recorder)
	go func() {
		defer close(ended)
		defer s.catch() // synctest panics if the goroutines of the bubble wait for each other
		var r *recorder
		synctest.Test(t, func(t *testing.T) {
			r = record(t, func(r *recorder) {
				b := *s
				b.recorder, b.d = r, s.h.Skewed(r, s.d)
				b.ctx = context.WithValue(r.Context(), driverKey{}, b.d)
				f(&b)
			})
			time.Sleep(long) // gives goroutines of the handle time to end
		})
		ended <- r
	}()
	select {
	case r := <-ended:
		if r == nil {
			s.FailNow() // catch has recorded the panic
		}
		if r.Failed() {
			s.Fatalf("in an application whose clock is decades behind:\n%s", r.text())
		}
		if r.Skipped() {
			s.Skip(r.text())
		}
	case <-time.After(long):
		s.Fatal("the handle that Skewed opened still has goroutines after its cleanups")
	}
}

// agree checks that got is within a minute of want, a reading of the backend's clock. It ignores a zero time.
func (s *suite) agree(what string, got, want time.Time) {
	if d := got.Sub(want).Abs(); !got.IsZero() && d > long {
		s.Errorf("%s is %v, want the backend's clock, %v", what, got, want)
	}
}

// times checks that all times in the result of a claim come from the backend's clock.
func (s *suite) times(res driver.ClaimResult, want time.Time) {
	s.agree("DecidedAt", res.DecidedAt, want)
	s.agree("ClaimedAt", res.ClaimedAt, want)
	s.agree("CompletedAt", res.CompletedAt, want)
	s.agree("the fence", time.UnixMicro(res.Fence), want)
}

// named returns a copy of p that has a new token and claims the key with the given ID.
func named(p driver.ClaimParams, id string) driver.ClaimParams {
	p.Key = key(id)
	return again(p)
}

func leaseIsTheBackends(s *suite) {
	p, lapsed, theirs := atLeastOnce(long), named(atLeastOnce(time.Millisecond), "lapsed"), named(atLeastOnce(long), "theirs")
	won := s.grant(p)
	s.grant(lapsed)
	s.pass(lapsed.Lease)
	ending := named(atLeastOnce(time.Millisecond), "ending")
	s.behind(func(b *suite) {
		res := b.expect(driver.DecisionInFlight, again(p))
		b.within("LeaseLeft of a live lease", res.LeaseLeft, long)
		b.within("LeaseLeft of a renewed lease", b.renew(p, long).LeaseLeft, long)
		b.times(res, won.ClaimedAt)
		res = b.grant(named(atLeastOnce(long), "lapsed"))
		b.within("LeaseLeft of a lease that was taken over", res.LeaseLeft, long)
		b.times(res, won.ClaimedAt)
		b.grant(theirs)
		b.renew(theirs, long)
		b.grant(ending)
	})
	for _, q := range []driver.ClaimParams{p, lapsed, theirs} {
		res := s.expect(driver.DecisionInFlight, again(q))
		s.within("LeaseLeft", res.LeaseLeft, long)
		s.times(res, won.ClaimedAt)
	}
	s.pass(ending.Lease)
	s.grant(again(ending))
}

func outcomeIsTheBackends(s *suite) {
	p, theirs := s.caller(), named(s.caller(), "theirs")
	over, ending := named(s.caller(), "over"), named(s.caller(), "ending")
	won := s.grant(p)
	s.complete(completion(p))
	brief := func(p driver.ClaimParams) driver.CompleteParams {
		c := completion(p)
		c.Retention = time.Millisecond
		return c
	}
	s.grant(over)
	s.complete(brief(over))
	s.pass(time.Millisecond)
	s.behind(func(b *suite) {
		res := b.expect(driver.DecisionCompleted, again(p))
		b.within("LifeLeft", res.LifeLeft, long)
		b.times(res, won.ClaimedAt)
		b.grant(again(over))
		b.grant(theirs)
		done := b.complete(completion(theirs))
		b.within("LifeLeft of the completion", done.LifeLeft, long)
		b.agree("CompletedAt of the completion", done.CompletedAt, won.ClaimedAt)
		b.grant(ending)
		b.complete(brief(ending))
	})
	res := s.expect(driver.DecisionCompleted, again(theirs))
	s.within("LifeLeft", res.LifeLeft, long)
	s.times(res, won.ClaimedAt)
	s.pass(time.Millisecond)
	s.grant(again(ending))
}

func guardIsTheBackends(s *suite) {
	p, lapsed, theirs := atMostOnce(long), named(atMostOnce(time.Millisecond), "lapsed"), named(atMostOnce(long), "theirs")
	won := s.grant(p)
	s.grant(lapsed)
	s.pass(lapsed.Lease)
	ending := named(atMostOnce(time.Millisecond), "ending")
	s.behind(func(b *suite) {
		b.expect(driver.DecisionInFlight, again(p))
		b.times(b.expect(driver.DecisionUncertain, again(lapsed)), won.ClaimedAt)
		b.grant(theirs)
		b.grant(ending)
	})
	res := s.expect(driver.DecisionInFlight, again(theirs))
	s.within("LeaseLeft", res.LeaseLeft, long)
	s.times(res, won.ClaimedAt)
	s.pass(ending.Lease)
	s.times(s.expect(driver.DecisionUncertain, again(ending)), won.ClaimedAt)
}

func transactionIsTheBackends(s *suite) {
	mine, theirs := newID(), newID()
	p, q := exactlyOnce(mine), exactlyOnce(theirs)
	won := s.transact(p, s.effect(p, mine)).Claim
	s.behind(func(b *suite) {
		b.times(b.transact(again(p), b.notCalled).Claim, won.ClaimedAt)
		res := b.transact(q, b.effect(q, theirs))
		b.within("LifeLeft of the completion", res.Complete.LifeLeft, long)
		b.agree("CompletedAt of the completion", res.Complete.CompletedAt, won.ClaimedAt)
		b.times(res.Claim, won.ClaimedAt)
	})
	res := s.transact(again(q), s.notCalled).Claim
	s.within("LifeLeft", res.LifeLeft, long)
	s.times(res, won.ClaimedAt)
	s.effects(theirs, 1)
}
