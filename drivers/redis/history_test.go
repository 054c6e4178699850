package idemredis_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// untilNextRequest is a lease or a retention that is over by the time another request arrives.
const untilNextRequest = time.Microsecond

// keyHistory takes one key through a series of claims and resolutions.
type keyHistory struct {
	*testStore

	params driver.ClaimParams // for the next claim, with the last claim's token
	last   driver.ClaimResult
}

func (b *testStore) historyOf(p driver.ClaimParams) *keyHistory {
	return &keyHistory{testStore: b, params: p}
}

// claim claims the key with a new token, and reconciles it if it's uncertain.
func (h *keyHistory) claim() driver.ClaimResult {
	h.t.Helper()
	h.params.Token, h.params.Over = stores.NewToken(), h.last.Fence
	h.last = h.mustClaim(h.params, driver.DecisionClaimed)
	return h.last
}

func (h *keyHistory) release(p driver.ReleaseParams) {
	h.t.Helper()
	p.Key, p.Token = h.params.Key, h.params.Token
	testenv.Must(h.t, testenv.ErrorOf(h.Release(h.t.Context(), p)))
}

func (h *keyHistory) complete(p driver.CompleteParams) {
	h.t.Helper()
	p.Key, p.Token, p.Format = h.params.Key, h.params.Token, max(p.Format, 1)
	testenv.Must(h.t, testenv.ErrorOf(h.Complete(h.t.Context(), p)))
}

func (h *keyHistory) resolve(p driver.ResolveParams) {
	h.t.Helper()
	p.Key, p.Fence, p.Format = h.params.Key, h.last.Fence, max(p.Format, 1)
	if res, err := h.Resolve(h.t.Context(), p); err != nil || !res.Applied {
		h.t.Fatalf("%v returned %+v and %v, want it applied", p.Action, res, err)
	}
}

func (h *keyHistory) inspect() driver.InspectResult {
	h.t.Helper()
	res, err := h.Inspect(h.t.Context(), driver.InspectParams{Key: h.params.Key, Unfinished: true})
	testenv.Must(h.t, err)
	return res
}

func TestRunThatEndsWithoutAnOutcomeKeepsTheAttemptAndTheSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, c := range map[string]struct {
		earlierRuns int
		end         func(*keyHistory)
		nextAttempt int
	}{
		"a first run that never began": {0, func(h *keyHistory) {
			h.release(driver.ReleaseParams{NotBegun: true})
		}, 1},
		"a third run that never began, released twice": {2, func(h *keyHistory) {
			h.release(driver.ReleaseParams{NotBegun: true})
			h.release(driver.ReleaseParams{NotBegun: true})
		}, 3},
		"a run that must be reconciled": {0, func(h *keyHistory) {
			h.complete(driver.CompleteParams{To: driver.StateUncertain, Unfinished: true, Retention: time.Hour})
		}, 2},
	} {
		h := b.historyOf(claimOf(name))
		h.params.KeepSteps = true
		for range c.earlierRuns {
			h.claim()
			h.release(driver.ReleaseParams{})
		}
		h.claim()
		c.end(h)
		if next := h.claim(); next.Attempt != c.nextAttempt || !next.StepsKept {
			t.Errorf("after %s: got attempt %d and StepsKept %t, want %d and true", name, next.Attempt, next.StepsKept, c.nextAttempt)
		}
	}
}

func TestRunThatNeverBeganDoesNotCountInTheRecord(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(claimOf("pay-1"))
	h.claim()
	h.release(driver.ReleaseParams{})
	h.claim()
	h.release(driver.ReleaseParams{NotBegun: true})
	if got := h.inspect().Record.Attempt; got != 1 {
		t.Errorf("got attempt %d, want 1", got)
	}
}

// A key's steps start to expire once it has an outcome, so a run after a correction can't rely on
// them.
func TestWithdrawnOutcomeKeepsTheAttemptButNotTheSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for from, retention := range map[driver.State]time.Duration{driver.StateCompleted: time.Hour, driver.StateExpired: untilNextRequest} {
		for _, byOperator := range []bool{false, true} {
			h := b.historyOf(claimOf(testenv.UniqueName()))
			h.params.KeepSteps = true
			h.claim()
			if byOperator {
				h.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: time.Hour})
				h.resolve(driver.ResolveParams{Action: driver.ResolveCompleted, Outcome: []byte("paid"), Retention: retention, Tombstone: time.Hour})
			} else {
				h.complete(driver.CompleteParams{To: driver.StateCompleted, Outcome: []byte("paid"), Retention: retention, Tombstone: time.Hour})
			}

			h.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, From: from})
			if next := h.claim(); next.Attempt != 2 || next.StepsKept {
				t.Errorf("from %v, completed by an operator %t: got attempt %d and StepsKept %t, want 2 and false",
					from, byOperator, next.Attempt, next.StepsKept)
			}
		}
	}
}

func TestKeyIsNoLongerResolvedAfterARunThatCrashed(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(withInput(claimOf("pay-1")))
	h.params.Lease = untilNextRequest
	h.claim()
	h.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: time.Hour})
	h.resolve(driver.ResolveParams{Action: driver.ResolveNotRun})
	h.claim() // crashes

	h.claim()
	h.release(driver.ReleaseParams{NotBegun: true})
	if got := h.inspect(); !got.Record.Unfinished || got.Resolved {
		t.Errorf("got Unfinished %t and Resolved %t, want true and false", got.Record.Unfinished, got.Resolved)
	}
}

func TestInputIsDeletedWhenNothingCanResumeIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, end := range map[string]func(*keyHistory){
		"a first run that never began": func(h *keyHistory) { h.release(driver.ReleaseParams{NotBegun: true}) },
		"a forgotten key": func(h *keyHistory) {
			h.release(driver.ReleaseParams{Unfinished: true})
			h.resolve(driver.ResolveParams{Action: driver.ResolveForget})
		},
		"a new generation without an input": func(h *keyHistory) {
			h.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: untilNextRequest})
			h.params.Input = nil
			h.claim()
		},
	} {
		h := b.historyOf(claimOf(name))
		h.params.Input, h.params.KeepSteps = []byte("card number"), true
		h.claim()
		end(h)
		if bytes.Contains(b.read(h.params.Key), []byte("card number")) {
			t.Errorf("the record of %s still contains the input", name)
		}
	}
}

func TestRecordThatCannotBeResumedIsDeletedOnTime(t *testing.T) {
	t.Parallel()
	b := setup(t)

	h := b.historyOf(claimOf("released"))
	h.params.Tombstone = 24 * time.Hour
	h.claim()
	h.release(driver.ReleaseParams{Keep: time.Hour})
	b.keeps("a released key whose claim had a tombstone", h.params.Key, time.Hour)

	h = b.historyOf(withInput(claimOf("uncertain")))
	h.claim()
	h.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: time.Hour})
	b.keeps("an uncertain key with an input", h.params.Key, time.Hour)

	h.params.OnLapse, h.params.Guarantee = driver.Uncertain, driver.AtMostOnce
	h.claim()
	b.keeps("an at-most-once claim with an input", h.params.Key, h.params.Lease+h.params.Retention)
}

func TestOutcomeIsStoredWithItsOwnFormat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	completed, resolved := b.historyOf(claimOf("completed")), b.historyOf(claimOf("resolved"))
	completed.claim()
	completed.complete(driver.CompleteParams{To: driver.StateCompleted, Outcome: []byte("paid"), Retention: time.Hour, Format: 2})
	resolved.claim()
	resolved.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: time.Hour})
	resolved.resolve(driver.ResolveParams{Action: driver.ResolveCompleted, Outcome: []byte("paid"), Retention: time.Hour, Format: 2})

	for _, h := range []*keyHistory{completed, resolved} {
		if got := h.inspect().Record.Format; got != 2 {
			t.Errorf("%s: got format %d, want 2", h.params.Key.ID, got)
		}
	}
}

func TestGivingUpEndsReconciliation(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(withInput(atMostOnceOf("pay-1")))
	h.claim()
	h.complete(driver.CompleteParams{To: driver.StateUncertain, Unfinished: true, Retention: time.Hour})
	uncertainSince := h.inspect().Record.CompletedAt

	h.resolve(driver.ResolveParams{Action: driver.ResolveGiveUp, From: driver.StateUncertain})
	if due, err := h.Unfinished(t.Context(), driver.UnfinishedParams{Scope: h.params.Key.Scope, Limit: 1}); err != nil || len(due.Keys) > 0 {
		t.Errorf("got %+v and %v, want no unfinished keys", due.Keys, err)
	}
	if got := h.inspect().Record.CompletedAt; !got.After(uncertainSince) {
		t.Errorf("the record last changed at %v, want a time after %v", got, uncertainSince)
	}
}

// The server keeps an expired record for its fence, but an operator must not see or revive it.
func TestExpiredRecordIsResolvedLikeAMissingOne(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(claimOf("pay-1"))
	fence := h.claim().Fence
	h.complete(driver.CompleteParams{To: driver.StateCompleted, Outcome: []byte("paid"), Retention: untilNextRequest})

	for _, action := range []driver.ResolveAction{driver.ResolveForget, driver.ResolveNotRun, driver.ResolveDiscard} {
		res, err := h.Resolve(t.Context(), driver.ResolveParams{Key: h.params.Key, Fence: fence, Action: action, Format: 1})
		if err != nil || res != (driver.ResolveResult{}) {
			t.Errorf("%v: got %+v and %v, want an empty result", action, res, err)
		}
	}
}

func TestStepExpiresOnceItsGenerationIsOver(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outcome := driver.CompleteParams{To: driver.StateCompleted, Outcome: []byte("paid"), Retention: time.Hour}
	for name, c := range map[string]struct {
		end      driver.CompleteParams
		lateStep bool
	}{
		"before the outcome":    {outcome, false},
		"after the outcome":     {outcome, true},
		"after the key expired": {driver.CompleteParams{To: driver.StateUncertain, Retention: untilNextRequest}, true},
	} {
		h := b.historyOf(claimOf(name))
		step := b.claimStep(h.params, h.claim().Generation)
		if c.lateStep {
			h.complete(c.end)
		}
		testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), step)))
		if !c.lateStep {
			h.complete(c.end)
		}
		b.keeps("a step that finished "+name, step.Key, step.Retention)
	}
}
