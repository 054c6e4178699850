package steps

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// The commit record of a step expires, but the key of the step may be able to run for ever. So a missing commit record proves only
// that nothing was committed recently. The record of the step covers earlier commits, because it is claimed before the transaction
// begins:
//
//   - Its attempts count only the runs that may have committed.
//   - If there is such a run, the record is kept until the step has finished.
//   - Its generation is the time before which no run can have committed.

type claimCtxKey struct{}

// Claim returns the run that has claimed the record of a step in a transaction. ctx is the context of its body.
func Claim(ctx context.Context) *engine.Run {
	claim, _ := ctx.Value(claimCtxKey{}).(*engine.Run)
	return claim
}

// CommitKey returns the key of the ExactlyOnce call that commits a step's transaction. base is the key from which the run derives its
// downstream keys. The generation is a part of the result, so a new request that reuses the run's key commits the step again. A step
// without a record uses 0 or the fence as its generation.
func (p Path) CommitKey(base driver.Key, generation int64) string {
	return identity.UUID(base.Scope, base.ID, "", strconv.FormatInt(generation, 10), p.Names)
}

// CommitRetention returns how long the commit record of the step is kept.
func (p Path) CommitRetention() time.Duration {
	kept := p.Run.Settings.HalfDoneRetention()
	if kept == driver.RetainForever {
		return kept
	}
	return engine.Sum(kept, engine.StepLife)
}

// CommitMayHaveExpired reports whether an earlier run may have written a commit record that expires before this run ends.
// claim is the result of [Claim].
func (t *Tracker) CommitMayHaveExpired(p Path, claim *engine.Run) bool {
	isOld := func(since time.Time) bool {
		return engine.Sum(claim.ClaimedAt.Sub(since), p.Run.Settings.MaxLease) >= p.CommitRetention()
	}
	if claim.Attempt > 1 && isOld(time.UnixMicro(claim.Generation)) {
		return true
	}

	// Earlier releases let the record of an interrupted step expire. If such a release finished the previous step, it may have begun
	// this step too.
	since := t.lastLegacyStepTime()
	return !since.IsZero() && isOld(since)
}

// RefuseExpiredCommit tells the run that the step cannot run, and returns why.
func (p Path) RefuseExpiredCommit() error {
	p.Run.RefuseStep()
	detail := fmt.Sprintf("cannot tell whether step %q committed, because its record may have expired; check your tables, "+
		"finish the request manually, and call Operation.Resolve (after Operation.Forget, a retry would repeat every step)", p.displayName())
	return p.Run.Task.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, Detail: detail})
}
