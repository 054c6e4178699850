package record

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// A record's state changes over time, even without a write:
//
//	                      End             + Retention     + Tombstone
//	                      |               |               |
//	claimed, TakeOver     | claimed, with an expired lease, until it is deleted
//	claimed, Uncertain    | uncertain     | expired       | free
//	                      | uncertain     | expired       | free
//	                      | completed     | expired       | free
//	                      | released      | free

// Free is the state of a key that has no record, or whose record outlived both its retention and
// its tombstone.
const Free driver.State = 0

// StateAt returns the record's state at the given time, and when that state ends. For StateClaimed,
// that's the end of the lease, even if it's in the past.
func (r *Record) StateAt(c Clock) (state driver.State, until Time) {
	if r.State == driver.StateClaimed && (!c.Reached(r.End) || r.OnLapse == driver.TakeOver) {
		return driver.StateClaimed, r.End
	}

	retained := r.retainedUntil()
	buried := retained.Add(r.Tombstone)
	switch {
	case r.State == Free, r.Forgotten(), c.Reached(buried):
		return Free, Never
	case c.Reached(retained):
		return driver.StateExpired, buried
	case r.State == driver.StateClaimed:
		return driver.StateUncertain, retained
	}
	return r.State, retained
}

// retainedUntil returns when the retention ends, which is never for a pinned step.
func (r *Record) retainedUntil() Time {
	if r.Pinned {
		return Never
	}
	return r.End.Add(r.Retention)
}

// Forgotten reports whether the record only remembers a fence, after [driver.ResolveForget].
func (r *Record) Forgotten() bool { return r.State == driver.StateReleased && r.Retention <= 0 }

// leaseLeft returns the time left on the lease, or 0 if the record has none.
func (r *Record) leaseLeft(c Clock) time.Duration {
	if r.State != driver.StateClaimed {
		return 0
	}
	return c.Left(r.End)
}

// DeleteAt returns when the record may be deleted, or [Never]. It uses only the clock's unit.
func (r *Record) DeleteAt(c Clock) Time {
	resumable := r.State == driver.StateClaimed && r.OnLapse == driver.TakeOver && r.Input() != nil
	if resumable {
		return Never
	}
	return max(r.retainedUntil().Add(r.Tombstone), r.End.Add(c.Span(driver.FenceMemory)))
}

// EraseAt returns when a purge has to apply [Erase], because the tombstone outlives the outcome. It
// returns [Never] if there is no such time.
func (r *Record) EraseAt() Time {
	if r.Outcome() == nil || r.Tombstone == 0 {
		return Never
	}
	return r.retainedUntil()
}

// Erase removes an outcome whose retention is over. Its Answer is false unless the record is in
// StateExpired or [Free].
func Erase(r Record, c Clock) Result[bool] {
	state, _ := r.StateAt(c)
	if state != Free && state != driver.StateExpired {
		return Result[bool]{Answer: false}
	}
	if r.Outcome() == nil {
		return Result[bool]{Answer: true}
	}

	r.Payload = nil
	return Result[bool]{Answer: true, Changed: true, Record: r}
}

// KeepsSteps reports whether the given generation of the key is open, so that its finished steps
// must be kept; see [driver.StepKeeper].
func (r *Record) KeepsSteps(generation int64, c Clock) bool {
	return r.State != Free && r.State != driver.StateCompleted && r.Generation == generation && !c.Reached(r.DeleteAt(c))
}

// LinksAllSteps reports whether each of the given generation's steps was linked to it when it began; see
// [driver.BegunStepsResult.Partial].
func (r *Record) LinksAllSteps(generation int64) bool {
	return r.Generation == generation && r.BegunStepsKept
}
