package conformance

import (
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

var ownerCases = []testCase{
	{
		"owners/duplicate-learns-who-ran-the-key",
		"When Claim finds an active lease or a completed record, it returns the Owner of the claim that holds or completed the key.",
		needs{declaresLeases}, duplicateLearnsTheOwner,
	},
	{
		"owners/uncertain-key-says-who-ran-it",
		"When Claim returns DecisionUncertain, Owner identifies who ran the function, whether that run's lease expired or it stored StateUncertain.",
		needs{declaresAtMostOnce}, uncertainKeyTellsTheOwner,
	},
	{
		"owners/takeover-replaces-the-owner",
		"A claim that takes over an expired lease replaces the stored Owner, even if its own Owner is empty.",
		needs{declaresAtLeastOnce}, takeoverReplacesTheOwner,
	},
	{
		"owners/text-is-unchanged",
		"An Owner string of MaxOwner bytes is returned unchanged, even if it contains quotes, line breaks, and non-ASCII text.",
		needs{declaresLeases}, ownerTextIsUnchanged,
	},
	{
		"owners/records-show-their-owner",
		"Inspect and List return the claim's Owner for a claimed, completed, or uncertain record, and an empty Owner for a released one.",
		needs{declaresLeases, isInspector}, recordsShowTheOwner,
	},
	{
		"owners/transaction-stores-its-owner",
		"While a transaction holds a key, a duplicate Transact call returns DecisionInFlight with either the holder's Owner or an empty " +
			"one, and after the commit, Inspect returns the holder's Owner.",
		needs{declaresExactlyOnce, isInspector}, transactionStoresTheOwner,
	},
}

// withOwner returns p with a new token and this owner.
func withOwner(p driver.ClaimParams, owner string) driver.ClaimParams {
	p = withNewToken(p)
	p.Owner = owner
	return p
}

// wantOwner checks that a duplicate of p receives the given decision and owner.
func (s *suite) wantOwner(p driver.ClaimParams, d driver.Decision, owner string) {
	if res := s.wantDecision(d, withOwner(p, "a duplicate")); res.Owner != owner {
		s.Errorf("the owner of the key is %q, want %q", res.Owner, owner)
	}
}

func duplicateLearnsTheOwner(s *suite) {
	p := withOwner(s.claimParams(), "first")
	s.wantGranted(p)
	s.wantOwner(p, driver.DecisionInFlight, "first")
	s.release(p)
	p = withOwner(p, "second")
	s.wantGranted(p)
	s.wantOwner(p, driver.DecisionInFlight, "second")
	s.complete(completeParams(p))
	s.wantOwner(p, driver.DecisionCompleted, "second")
}

func uncertainKeyTellsTheOwner(s *suite) {
	p := withOwner(atMostOnceClaim(time.Millisecond), "expired")
	s.wantGranted(p)
	s.waitForExpiry(p.Lease)
	s.wantOwner(p, driver.DecisionUncertain, "expired")

	p = withOwner(atMostOnceClaim(longDuration), "completed")
	p.Key = key("completed")
	s.wantGranted(p)
	s.complete(uncertainCompleteParams(p))
	s.wantOwner(p, driver.DecisionUncertain, "completed")
}

func takeoverReplacesTheOwner(s *suite) {
	for _, owner := range []string{"second", ""} {
		p := withOwner(atLeastOnceClaim(time.Millisecond), "first")
		p.Key = key("taken over by " + owner)
		s.wantGranted(p)
		s.waitForExpiry(p.Lease)
		p = withOwner(p, owner)
		p.Lease = longDuration
		s.wantGranted(p)
		s.wantOwner(p, driver.DecisionInFlight, owner)
	}
}

func ownerTextIsUnchanged(s *suite) {
	owner := "host-1 \"a\" 'b' \\ `c` %s $1 ? :id\r\n\tZürich Αθήνα 🔑 "
	owner += strings.Repeat("x", driver.MaxOwner-len(owner))
	p := withOwner(s.claimParams(), owner)
	s.wantGranted(p)
	s.wantOwner(p, driver.DecisionInFlight, owner)
}

func recordsShowTheOwner(s *suite) {
	for _, c := range []struct {
		state driver.State
		end   func(p driver.ClaimParams)
		owner string
	}{
		{driver.StateClaimed, func(driver.ClaimParams) {}, "host-1"},
		{driver.StateCompleted, func(p driver.ClaimParams) { s.complete(completeParams(p)) }, "host-1"},
		{driver.StateUncertain, func(p driver.ClaimParams) { s.complete(uncertainCompleteParams(p)) }, "host-1"},
		{driver.StateReleased, s.release, ""},
	} {
		p := withOwner(s.claimParams(), "host-1")
		p.Key = key(c.state.String())
		s.wantGranted(p)
		c.end(p)
		if r := s.wantState(p, c.state); r.Owner != c.owner {
			s.Errorf("Inspect shows the owner %q of a record in %v, want %q", r.Owner, c.state, c.owner)
		}
		if !isLister.isMet(s) {
			continue
		}
		if r := s.listRecords(driver.ListParams{Scope: p.Key.Scope, Limit: 10})[p.Key]; r.Owner != c.owner {
			s.Errorf("List shows the owner %q of a record in %v, want %q", r.Owner, c.state, c.owner)
		}
	}
}

func transactionStoresTheOwner(s *suite) {
	id := newID()
	p := withOwner(exactlyOnceClaim(id), "first")
	s.whileTransactionOpen(p, id, func() {
		c := s.transact(withOwner(p, "a duplicate"), s.failIfCalled).Claim
		if c.Decision != driver.DecisionInFlight || c.Owner != "" && c.Owner != p.Owner {
			s.Errorf("a duplicate got %v, owner %q; want InFlight, %q or none", c.Decision, c.Owner, p.Owner)
		}
	})
	if r := s.wantState(p, driver.StateCompleted); r.Owner != p.Owner {
		s.Errorf("the committed record has the owner %q, want %q", r.Owner, p.Owner)
	}
}
