package conformance

import (
	"bytes"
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
		"Inspect and List return the claim's Owner for a claimed, completed, or uncertain record, and an empty Owner for one that was " +
			"released without KeepOwner.",
		needs{declaresLeases, isInspector}, recordsShowTheOwner,
	},
	{
		"owners/release-can-keep-the-owner",
		"After a release with KeepOwner, with or without NotBegun or an Input, Inspect returns the claim's Owner, and the next claim is " +
			"granted as after any other release, but the Owner doesn't outlast a later release without KeepOwner.",
		needs{declaresLeases, isInspector}, releaseCanKeepTheOwner,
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

func releaseCanKeepTheOwner(s *suite) {
	releases := map[string]driver.ReleaseParams{"after a run": {}}
	if declaresNotBegun.isMet(s) {
		releases["not begun"] = driver.ReleaseParams{NotBegun: true}
	}
	if isResumer.isMet(s) {
		releases["unfinished"] = driver.ReleaseParams{Unfinished: true}
	}

	for name, release := range inKeyOrder(releases) {
		p := withOwner(s.claimParams(), "first")
		p.Key = key(name)
		p.Fingerprint = fingerprint("mine")
		p.KeepSteps = isStepKeeper.isMet(s)
		if release.Unfinished {
			p.Input = []byte("input")
		}
		first := s.wantGranted(p)
		s.releaseKeepingOwner(p, release)
		s.releaseKeepingOwner(p, release) // as after a lost reply
		if r := s.wantState(p, driver.StateReleased); r.Owner != p.Owner {
			s.Errorf("%s: Inspect shows the owner %q after a release with KeepOwner, want %q", name, r.Owner, p.Owner)
		}

		p = withOwner(p, "second")
		next := s.wantGranted(p)
		if next.Generation != first.Generation || next.StepsKept != first.StepsKept ||
			!bytes.Equal(next.Fingerprint, p.Fingerprint) || !bytes.Equal(next.Input, first.Input) {
			s.Errorf("%s: the next claim returned %+v, want the Generation, StepsKept, Fingerprint, and Input of the first", name, next)
		}
		s.release(p)
		if r := s.wantState(p, driver.StateReleased); r.Owner != "" {
			s.Errorf("%s: Inspect shows the owner %q after a later release without KeepOwner, want none", name, r.Owner)
		}
	}
}

// releaseKeepingOwner sends r with KeepOwner, and with p's key and token.
func (s *suite) releaseKeepingOwner(p driver.ClaimParams, r driver.ReleaseParams) {
	r.Key = p.Key
	r.Token = p.Token
	r.Keep = overdueRetention
	r.KeepOwner = true
	if _, err := s.d.Release(s.ctx, r); err != nil {
		s.Fatalf("Release returned %v", err)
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
