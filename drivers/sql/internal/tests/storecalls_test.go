package tests_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// storeCall calls one of a store's methods.
type storeCall func(context.Context, *idemsql.Store) error

// callWith returns a call of a method, such as (*idemsql.Store).Claim.
func callWith[P, R any](method func(*idemsql.Store, context.Context, P) (R, error), p P) storeCall {
	return func(ctx context.Context, s *idemsql.Store) error { return testenv.ErrorOf(method(s, ctx, p)) }
}

func transactCall(p driver.ClaimParams) storeCall {
	return func(ctx context.Context, s *idemsql.Store) error {
		return testenv.ErrorOf(s.Transact(ctx, driver.TransactParams{Claim: p}, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
			return withTombstone(completionOf(p, "paid")), nil
		}))
	}
}

// joined makes the call in a transaction of the application's, and then rolls that back.
func (call storeCall) joined() storeCall {
	return func(ctx context.Context, s *idemsql.Store) error {
		tx, err := s.DB().BeginTxx(ctx, nil)
		if err != nil {
			return err
		}
		return errors.Join(call(s.Join(ctx, tx), s), tx.Rollback())
	}
}

func markCall(p driver.ClaimParams, method func(enlist.Marks, context.Context, enlist.Mark) (bool, error), generation int64) storeCall {
	return func(ctx context.Context, s *idemsql.Store) error {
		return testenv.ErrorOf(method(traits.Of(s).CommitMarks, ctx, enlist.Mark{Key: p.Key, Generation: generation, Token: p.Token, Format: 1}))
	}
}

func withTombstone(c driver.CompleteParams) driver.CompleteParams {
	c.Tombstone = 24 * time.Hour
	return c
}

func withInput(p driver.ClaimParams) driver.ClaimParams {
	p.Input = []byte("input")
	return p
}

func withNewToken(p driver.ClaimParams) driver.ClaimParams {
	p.Token = stores.NewToken()
	return p
}

// claimStep claims a step of p's generation, and returns the step's completion.
func (b *testStore) claimStep(p driver.ClaimParams, generation int64) driver.CompleteParams {
	b.t.Helper()
	step := claimOf(newID())
	b.mustClaim(step, driver.DecisionClaimed)
	completion := completionOf(step, "charged")
	completion.Step = &driver.StepOf{Key: p.Key, Generation: generation, Name: "charge"}
	return completion
}

func (b *testStore) claimWithStep(p driver.ClaimParams) driver.ClaimResult {
	b.t.Helper()
	claim := b.mustClaim(p, driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), b.claimStep(p, claim.Generation))))
	return claim
}

// completeWithStep leaves a key with a step, an outcome, and a tombstone.
func (b *testStore) completeWithStep(p driver.ClaimParams) driver.ClaimResult {
	b.t.Helper()
	claim := b.claimWithStep(p)
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), withTombstone(completionOf(p, "paid")))))
	return claim
}

// endRetention moves the completion of every record with a tombstone two hours into the past.
func (b *testStore) endRetention() {
	b.db.MustExec("UPDATE " + b.table + " SET ended_at = ended_at - 7200000000 WHERE tombstone > 0")
}

// makeCleanupDue makes every step link and erase task due.
func (b *testStore) makeCleanupDue() {
	b.db.MustExec("UPDATE " + b.table + " SET purge_at = purge_at - purge_at % 1000000000000000000 WHERE purge_at >= 4000000000000000000")
}

func (b *testStore) releaseUnfinished(p driver.ClaimParams) driver.ClaimResult {
	b.t.Helper()
	claim := b.mustClaim(withInput(p), driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Release(b.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
	return claim
}

func unknownOutcomeOf(p driver.ClaimParams) driver.CompleteParams {
	return driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateUncertain, Retention: time.Hour, Format: 1}
}

func resolutionOf(p driver.ClaimParams, claim driver.ClaimResult, action driver.ResolveAction) driver.ResolveParams {
	return driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: action, Format: 1}
}

// storeCalls has a call for each path through the store that sends different requests.
var storeCalls = map[string]struct {
	// prepare uses b to set up the records for a call with p's key.
	prepare   func(b *testStore, p driver.ClaimParams) storeCall
	mayIgnore string // a pattern for the requests whose failure the call needn't report
}{
	"a first claim": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall { return callWith((*idemsql.Store).Claim, p) }},
	"a resent claim": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		return callWith((*idemsql.Store).Claim, p)
	}},
	"a claim for another request": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		p.Fingerprint = []byte("v1--first")
		b.claimWithStep(p)
		testenv.Must(b.t, testenv.ErrorOf(b.Release(b.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: 24 * time.Hour})))
		b.db.MustExec("UPDATE " + b.table + " SET ended_at = ended_at - 7200000000, claimed_at = claimed_at - 7200000000")
		p.Fingerprint = []byte("v1--other")
		return callWith((*idemsql.Store).Claim, withNewToken(p))
	}},
	"a takeover": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.releaseUnfinished(p)
		return callWith((*idemsql.Store).Claim, withNewToken(p))
	}},
	"a renewal": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		return callWith((*idemsql.Store).Renew, renewalOf(p, time.Hour))
	}},
	"a release with an input": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(withInput(p), driver.DecisionClaimed)
		return callWith((*idemsql.Store).Release, releaseOf(p))
	}},
	"a completion": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		return callWith((*idemsql.Store).Complete, withTombstone(completionOf(p, "paid")))
	}},
	"a resent completion": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		b.mustComplete(p, "paid")
		return callWith((*idemsql.Store).Complete, completionOf(p, "paid"))
	}},
	"a list of begun steps": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		return callWith((*idemsql.Store).BegunSteps, driver.BegunStepsParams{Scope: p.Key.Scope, IDPrefix: p.Key.ID[:1]})
	}},
	"a step": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Complete, b.claimStep(p, 1))
	}},
	"an unknown outcome": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		return callWith((*idemsql.Store).Complete, unknownOutcomeOf(p))
	}},

	"a transaction": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall { return transactCall(p) }},
	// During a streak of replays, the claim makes up for a failed read.
	"a resent transaction": {mayIgnore: `^\s*SELECT`, prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		testenv.Must(b.t, transactCall(p)(b.t.Context(), b.Store))
		return transactCall(p)
	}},
	"a joined transaction": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall { return transactCall(p).joined() }},
	"a job": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Schedule, withInput(p)).joined()
	}},
	"a job for a released key": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		testenv.Must(b.t, testenv.ErrorOf(b.Release(b.t.Context(), releaseOf(p))))
		return callWith((*idemsql.Store).Schedule, withInput(withNewToken(p))).joined()
	}},
	"adding a commit mark": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return markCall(p, enlist.Marks.Add, b.mustClaim(p, driver.DecisionClaimed).Generation).joined()
	}},
	"waiting for a commit mark": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall { return markCall(p, enlist.Marks.IsCommitted, 1) }},
	"reading a commit mark":     {prepare: func(_ *testStore, p driver.ClaimParams) storeCall { return markCall(p, enlist.Marks.IsVisible, 1) }},
	"a commit mark in a transaction": {prepare: func(_ *testStore, p driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemsql.Store) error {
			return testenv.ErrorOf(s.Transact(ctx, driver.TransactParams{Claim: p}, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
				return completionOf(p, "paid"), markCall(p, enlist.Marks.IsCommittedInTx, 1)(ctx, s)
			}))
		}
	}},

	"an inspection": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.releaseUnfinished(p)
		return callWith((*idemsql.Store).Inspect, driver.InspectParams{Key: p.Key, Unfinished: true})
	}},
	"a listing": {prepare: func(*testStore, driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).List, driver.ListParams{Limit: 10, SkipCompleted: true})
	}},
	"a list of steps": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Steps, driver.StepsParams{Key: p.Key, Generation: b.claimWithStep(p).Generation})
	}},
	"a count of unfinished keys": {mayIgnore: `information_schema|FORCE INDEX`, prepare: func(_ *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Unfinished, driver.UnfinishedParams{Scope: p.Key.Scope, Limit: 10, Count: true})
	}},
	"a postponement": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Postpone, driver.PostponeParams{Key: p.Key, Fence: b.releaseUnfinished(p).Fence, For: time.Hour, Format: 1})
	}},

	"supplying an outcome": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		resolution := resolutionOf(p, b.mustClaim(p, driver.DecisionClaimed), driver.ResolveCompleted)
		resolution.Outcome = []byte("paid")
		resolution.Retention = time.Hour
		resolution.Tombstone = time.Hour
		testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), unknownOutcomeOf(p))))
		return callWith((*idemsql.Store).Resolve, resolution)
	}},
	"forgetting a key": {mayIgnore: `substr\(outcome, 1, 1\)`, prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Resolve, resolutionOf(p, b.completeWithStep(p), driver.ResolveForget))
	}},
	"forgetting a key in a transaction": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemsql.Store).Resolve, resolutionOf(p, b.completeWithStep(p), driver.ResolveForget)).joined()
	}},
	"erasing an outcome": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		claim := b.completeWithStep(p)
		b.endRetention()
		return callWith((*idemsql.Store).Resolve, resolutionOf(p, claim, driver.ResolveErase))
	}},
	"discarding a corrupt record": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		claim := b.mustClaim(p, driver.DecisionClaimed)
		b.db.MustExec("UPDATE " + b.table + " SET state = 99")
		return callWith((*idemsql.Store).Resolve, resolutionOf(p, claim, driver.ResolveDiscard))
	}},
	"a purge": {prepare: func(b *testStore, p driver.ClaimParams) storeCall {
		b.addWorkForAPurge(p)
		return callWith((*idemsql.Store).Purge, driver.PurgeParams{Limit: 10})
	}},

	"opening a store": {mayIgnore: `^SELECT (attname|column_name|name FROM pragma)`, prepare: func(b *testStore, _ driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemsql.Store) error {
			return testenv.ErrorOf(idemsql.New(ctx, s.DB(), b.opts...))
		}
	}},
	"a migration": {mayIgnore: `_version`, prepare: func(*testStore, driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemsql.Store) error { return s.Migrate(ctx) }
	}},
	"a verification": {mayIgnore: `^SELECT (attname|column_name|name FROM pragma)|^CONNECT$`, prepare: func(*testStore, driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemsql.Store) error {
			res, err := s.Verify(ctx, driver.VerifyParams{})
			if warnings := strings.Join(res.Warnings, "; "); strings.Contains(warnings, errRequestFailed.Error()) {
				return errors.New(warnings) // a warning reports the failure well enough
			}
			return err
		}
	}},
}

// addWorkForAPurge leaves a step and an outcome to remove, and a step and an outcome that must
// stay.
func (b *testStore) addWorkForAPurge(p driver.ClaimParams) {
	b.t.Helper()
	b.completeWithStep(p)
	b.endRetention()
	b.claimWithStep(claimOf(newID()))
	recent := claimOf(newID())
	b.mustClaim(recent, driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), withTombstone(completionOf(recent, "paid")))))
	b.makeCleanupDue()
}
