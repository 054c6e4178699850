package conformance

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// A driver that stores a record under the right key can still mishandle that key in an index, a
// search pattern, a cursor, or a step's link to its parent. The checks in this file send awkward
// keys through every call that takes or returns a key or a scope. Each one is part of the case
// whose rule it checks.

// awkwardKeys returns keys that are easily confused, truncated, or misread. Since each key costs
// several requests in several cases, the list has only one or two of each kind.
func awkwardKeys() []driver.Key {
	long := strings.Repeat("k", driver.MaxKeyPart-1)
	keys := []driver.Key{
		{Scope: "x:y", ID: "z"}, {Scope: "x", ID: "y:z"},
		{Scope: "xy", ID: "z"}, {Scope: "x", ID: "yz"},
		{Scope: "x/", ID: "y"}, {Scope: "x", ID: "/y"},
	}

	// A collation, an encoding, or a prefix index can make these names compare equal.
	for name, lookalikes := range inKeyOrder(map[string][]string{
		"abc":      {"Abc", "abc ", "abc\x00", "ábc"},
		"\xff":     {"\xfe"},
		long + "1": {long + "2"},
	}) {
		keys = append(keys, driver.Key{Scope: name, ID: name})
		for _, lookalike := range lookalikes {
			keys = append(keys, driver.Key{Scope: name, ID: lookalike}, driver.Key{Scope: lookalike, ID: name})
		}
	}

	everyByte := make([]byte, 256)
	for b := range everyByte {
		everyByte[b] = byte(b)
	}
	// These characters are special in patterns, parsers, or query languages.
	for _, name := range []string{
		"a%", "a_c", "a*", "a?c", "a[b]c", "{a}", `a'"\`, "$a.b#c|d,e;f=g&h+i%20", " a\tb\n", "01", "áßıİ\u212aa\u0301\ufffd🔑", string(everyByte),
	} {
		keys = append(keys, driver.Key{Scope: name, ID: name})
	}
	return keys
}

// awkwardIDsByScope returns the sorted IDs of the awkward keys in each scope.
func awkwardIDsByScope() map[string][]string {
	ids := make(map[string][]string)
	for _, k := range awkwardKeys() {
		ids[k.Scope] = append(ids[k.Scope], k.ID)
		slices.Sort(ids[k.Scope])
	}
	return ids
}

// awkwardClaims returns a copy of p for each awkward key, with a new token. If p has an input, each
// copy gets its own.
func awkwardClaims(p driver.ClaimParams) (claims []driver.ClaimParams) {
	for _, k := range awkwardKeys() {
		claim := withNewToken(p)
		claim.Key = k
		if len(p.Input) > 0 {
			claim.Input = bytesOfKey(k)
		}
		claims = append(claims, claim)
	}
	return claims
}

// bytesOfKey returns bytes that identify k, for use as an input or outcome.
func bytesOfKey(k driver.Key) []byte { return []byte("for " + k.String()) }

// lastingCompleteParams returns a completion that outlasts a case on a slow store, with an outcome
// that identifies its key.
func lastingCompleteParams(p driver.ClaimParams) driver.CompleteParams {
	c := completeParams(p)
	c.Outcome = bytesOfKey(p.Key)
	c.Retention = severalWeeks
	return c
}

// wantAwkwardKeyGranted is like wantGranted, but names the key if the claim is refused.
func (s *suite) wantAwkwardKeyGranted(p driver.ClaimParams) driver.ClaimResult {
	res := s.claim(p)
	if res.Decision != driver.DecisionClaimed {
		s.Fatalf("the claim of %q returned %v, want Claimed", p.Key, res.Decision)
	}
	return res
}

// wantCallsToFindAwkwardKeys checks that Renew, Release, Inspect, and Resolve use the same record
// as Claim.
func (s *suite) wantCallsToFindAwkwardKeys() {
	claims := awkwardClaims(s.claimParams())
	fences := make([]int64, len(claims))
	for i, p := range claims {
		s.wantAwkwardKeyGranted(p)
		if _, err := s.tryRenew(p, time.Hour); err != nil {
			s.Fatalf("Renew of %q returned %v", p.Key, err)
		}
		if err := s.tryRelease(p); err != nil {
			s.Fatalf("Release of %q returned %v", p.Key, err)
		}

		p = withNewToken(p)
		fences[i] = s.wantAwkwardKeyGranted(p).Fence
		s.complete(lastingCompleteParams(p))
	}

	for i, p := range claims {
		if isInspector.isMet(s) {
			if r := s.inspect(p.Key).Record; r.Key != p.Key || !bytes.Equal(r.Outcome, bytesOfKey(p.Key)) {
				s.Errorf("Inspect of %q returned the key %q with the outcome %q", p.Key, r.Key, r.Outcome)
			}
		}
		if isResolver.isMet(s) {
			if res := s.resolve(resolveParams(p, fences[i], driver.ResolveForget)); !res.Applied {
				s.Fatalf("ResolveForget of %q returned %+v, want it to be applied", p.Key, res)
			}
			s.wantAwkwardKeyGranted(withNewToken(p))
		}
	}
}

// wantTransactionsToFindAwkwardKeys checks that Transact gives each key its own record, which is
// the one that Claim finds.
func (s *suite) wantTransactionsToFindAwkwardKeys() {
	claims := awkwardClaims(exactlyOnceClaim(""))
	for _, p := range claims {
		res := s.transact(p, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
			return lastingCompleteParams(p), nil
		})
		if res.Claim.Decision != driver.DecisionClaimed {
			s.Fatalf("the first transaction of %q returned %v, want Claimed", p.Key, res.Claim.Decision)
		}
	}

	for _, p := range claims {
		if got := s.transact(withNewToken(p), s.failIfCalled).Claim.Outcome; !bytes.Equal(got, bytesOfKey(p.Key)) {
			s.Errorf("the second transaction of %q returned the outcome %q", p.Key, got)
		}
	}
	if !declaresLeases.isMet(s) {
		return
	}
	for _, p := range awkwardClaims(s.claimParams()) {
		if res := s.claim(p); !bytes.Equal(res.Outcome, bytesOfKey(p.Key)) {
			s.Errorf("after a transaction, the claim of %q returned %v with the outcome %q", p.Key, res.Decision, res.Outcome)
		}
	}
}

// wantAwkwardKeysListed checks List with each scope, and with each key as the last one of a page.
func (s *suite) wantAwkwardKeysListed() {
	for _, p := range awkwardClaims(s.claimParams()) {
		p.Lease = time.Hour
		s.wantAwkwardKeyGranted(p)
	}

	for scope, want := range inKeyOrder(awkwardIDsByScope()) {
		listed := s.listStates(driver.ListParams{Scope: scope, Limit: 1000})
		s.wantKeysOfScope("List", slices.Collect(maps.Keys(listed)), scope, want)
	}
	listed := s.listStates(driver.ListParams{Limit: 1})
	for _, k := range awkwardKeys() {
		if _, ok := listed[k]; !ok {
			s.Errorf("List of all scopes with a limit of 1 left out %q", k)
		}
	}
}

// wantKeysOfScope checks that a call returned exactly the expected keys from one scope. wantIDs
// must be sorted.
func (s *suite) wantKeysOfScope(call string, got []driver.Key, scope string, wantIDs []string) {
	var ids []string
	for _, k := range got {
		if k.Scope != scope {
			s.Errorf("%s of the scope %q returned %q, which has another scope", call, scope, k)
		}
		ids = append(ids, k.ID)
	}
	slices.Sort(ids)
	if !slices.Equal(ids, wantIDs) {
		s.Errorf("%s of the scope %q returned the IDs %q, want %q", call, scope, ids, wantIDs)
	}
}

// wantAwkwardKeysUnfinished checks that Unfinished returns every awkward key under its own scope,
// with its own input.
func (s *suite) wantAwkwardKeysUnfinished(count bool) {
	r, _ := driver.As[driver.Resumer](s.d)
	for scope, want := range inKeyOrder(awkwardIDsByScope()) {
		res, err := r.Unfinished(s.ctx, driver.UnfinishedParams{Scope: scope, Limit: 100, Count: count})
		if err != nil {
			s.Fatalf("Unfinished of the scope %q returned %v", scope, err)
		}

		var got []driver.Key
		for _, k := range res.Keys {
			got = append(got, k.Key)
			if !bytes.Equal(k.Input, bytesOfKey(k.Key)) {
				s.Errorf("Unfinished returned %q with the input %q", k.Key, k.Input)
			}
		}
		s.wantKeysOfScope("Unfinished", got, scope, want)
		if count && res.Total != len(want) {
			s.Errorf("Unfinished counted %d keys in the scope %q, want %d", res.Total, scope, len(want))
		}
	}
}

func (s *suite) wantAwkwardKeysUnfinishedAfterCrash() {
	crashed := resumableClaim("", time.Millisecond)
	for _, p := range awkwardClaims(crashed) {
		s.wantAwkwardKeyGranted(p)
	}
	s.waitForExpiry(crashed.Lease)
	s.wantAwkwardKeysUnfinished(declaresCount.isMet(s))
}

func (s *suite) wantAwkwardKeysScheduled() {
	for _, p := range awkwardClaims(resumableClaim("", time.Hour)) {
		s.inTransaction(s.ctx, newID(), func(ctx context.Context) error { // one transaction per key, since a store may limit their size
			s.schedule(ctx, p, driver.DecisionClaimed)
			return nil
		})
	}
	s.waitForExpiry(0)
	s.wantAwkwardKeysUnfinished(false)
}

// wantAwkwardKeysPostponed checks that each released key is unfinished, and can be postponed
// exactly once.
func (s *suite) wantAwkwardKeysPostponed() {
	claims := awkwardClaims(resumableClaim("", time.Hour))
	fences := make([]int64, len(claims))
	for i, p := range claims {
		fences[i] = s.wantAwkwardKeyGranted(p).Fence
		s.releaseWithUnfinished(p, true)
	}
	s.waitForExpiry(0)
	s.wantAwkwardKeysUnfinished(false)

	r, _ := driver.As[driver.Resumer](s.d)
	for i, p := range claims {
		for _, want := range []bool{true, false} {
			res, err := r.Postpone(s.ctx, driver.PostponeParams{Key: p.Key, Fence: fences[i], For: time.Hour, Format: p.Format})
			if err != nil || res.Postponed != want {
				s.Errorf("Postpone of %q returned %v, %v; want true the first time, and false the second", p.Key, res.Postponed, err)
			}
		}
	}
}

// awkwardStep is a finished step that belongs to an awkward key.
type awkwardStep struct {
	of    driver.StepOf
	claim driver.ClaimParams
}

// finishAwkwardSteps claims each awkward key with a copy of parent, and stores a step with an
// awkward name and a short retention.
func (s *suite) finishAwkwardSteps(parent driver.ClaimParams) (steps []awkwardStep) {
	parent.KeepSteps = true
	for i, p := range awkwardClaims(parent) {
		name := strconv.Itoa(i) + p.Key.ID
		of := driver.StepOf{Key: p.Key, Generation: s.wantAwkwardKeyGranted(p).Generation, Name: name[:min(len(name), driver.MaxKeyPart)]}
		steps = append(steps, awkwardStep{of: of, claim: s.finishStep(of.Key, of.Generation, of.Name)})
	}
	return steps
}

func (s *suite) wantAwkwardStepsListed() {
	for _, step := range s.finishAwkwardSteps(atLeastOnceClaim(severalWeeks)) {
		if got := s.listStepNames(step.of.Key, step.of.Generation); !slices.Equal(got, []string{step.of.Name}) {
			s.Errorf("Steps of %q returned %q, want only %q", step.of.Key, got, step.of.Name)
		}
	}
}

func (s *suite) wantAwkwardStepsKept(steps []awkwardStep) {
	for _, step := range steps {
		if got := s.claim(withNewToken(step.claim)).Decision; got != driver.DecisionCompleted {
			s.Errorf("the claim of a finished step of %q returned %v, want Completed", step.of.Key, got)
		}
	}
}

// wantAwkwardStepsForgotten checks that ResolveForget finds the steps of each key.
func (s *suite) wantAwkwardStepsForgotten() {
	result := uniqueOutcome()
	for _, p := range awkwardClaims(withKeepSteps(atLeastOnceClaim(severalWeeks), "")) {
		won := s.wantAwkwardKeyGranted(p)
		s.finishSteps(p.Key, won.Generation, 1, result)
		s.release(p)
		s.wantResolved(p, won.Fence, driver.ResolveForget)
	}
	s.wantStoreContains("a step of a forgotten key with special characters", result, false)
}

// wantAwkwardOutcomesErased checks that Purge finds each key, which it may have to read back from
// an index.
func (s *suite) wantAwkwardOutcomesErased() {
	outcome := uniqueOutcome()
	for _, p := range awkwardClaims(s.claimParams()) {
		s.wantAwkwardKeyGranted(p)
		c := completeParams(p)
		c.Outcome = outcome
		c.Retention = s.shortDuration()
		c.Tombstone = severalWeeks
		s.complete(c)
	}
	s.waitForExpiry(2 * s.shortDuration())
	s.purgeIfPossible()
	s.wantStoreContains("the expired outcome of a key with special characters", outcome, false)
}

func (s *suite) wantAwkwardScopesToOverlapOnlyThemselves(o driver.Overlapper) {
	scopes := slices.Sorted(maps.Keys(awkwardIDsByScope()))
	for _, scope := range scopes {
		for _, other := range scopes {
			if got := o.Overlaps(driver.OverlapParams{Scope: scope, Other: s.d, OtherScope: other}).Overlap; got != (scope == other) {
				s.Errorf("Overlaps returned %v for the scopes %q and %q", got, scope, other)
			}
		}
	}
}
