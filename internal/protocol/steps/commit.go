package steps

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// A step's commit record expires, but its key may be able to run forever, so a missing commit
// record proves only that nothing was committed recently. The step's own record covers older
// commits, because it's claimed before the transaction begins:
//
//   - Its attempts count only the runs that may have committed.
//   - If there was such a run, the record is kept until the step finishes.
//   - Its generation is the earliest time at which any run can have committed.

type claimCtxKey struct{}

// Claim returns the run that holds the record of a transactional or UntilDone step. ctx is the context of the
// step's body.
func Claim(ctx context.Context) *engine.Run {
	claim, _ := ctx.Value(claimCtxKey{}).(*engine.Run)
	return claim
}

// CommitKey returns the key for the ExactlyOnce call that commits a step's transaction. base is the
// key that the run derives its downstream keys from.
//
// The key includes the generation, so that a new request that reuses an expired key commits the
// step again. A step without a record passes 0 or the fence instead.
func (p Path) CommitKey(base driver.Key, generation int64) string {
	return identity.UUID(base.Scope, base.ID, "", strconv.FormatInt(generation, 10), p.Names)
}

// CommitRetention returns how long to keep the step's commit record, which is StepLife longer than
// the enclosing function's outcome would be kept.
func (p Path) CommitRetention() time.Duration {
	kept := p.Run.Settings.HalfDoneRetention()
	if kept == driver.RetainForever {
		return kept
	}
	return engine.Sum(kept, engine.StepLife)
}

// CommitMayHaveExpired reports whether an earlier run's commit record could expire before this run
// ends, in which case its absence proves nothing. claim comes from [Claim].
func (t *Tracker) CommitMayHaveExpired(p Path, claim *engine.Run) bool {
	isOld := func(since time.Time) bool {
		return engine.Sum(claim.ClaimedAt.Sub(since), p.Run.Settings.MaxLease) >= p.CommitRetention()
	}
	if claim.Attempt > 1 && isOld(time.UnixMicro(claim.Generation)) {
		return true
	}

	// Earlier releases let an interrupted step's record expire. If one of them finished the
	// previous step, it may have begun this one too without leaving a trace.
	since := t.lastLegacyStepTime()
	return !since.IsZero() && isOld(since)
}

// RefuseExpiredCommit marks the step as impossible to run safely, and returns the error that
// explains why.
func (p Path) RefuseExpiredCommit() error {
	p.Run.RefuseStep()
	detail := fmt.Sprintf("cannot tell whether step %q committed, because its record may have expired; check your tables", p.displayName())
	return p.Run.Reporter.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, IsManual: true, Detail: detail})
}
