package callstate

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// longestTakeoverLife is half of the retention that stands for "forever" in a claim that can be taken over.
const longestTakeoverLife = 50 * 365 * 24 * time.Hour

// AsOperatorsSee returns the record with the state and times that it would have under a hold, if
// it's overdue. Its owner never includes the window.
func AsOperatorsSee(r driver.Record) driver.Record {
	s := Of(&r)
	r.Fence, r.Owner, r.ClaimedAt = s.FenceForOperators(), OwnerToShow(r.Owner), s.Owner.RunBegan(r.Generation, r.ClaimedAt)
	if s.IsOverdue {
		r.State = driver.StateUncertain
		r.ClaimedAt, r.CompletedAt = time.UnixMicro(r.Generation).UTC(), r.UnknownSince
		if r.LifeLeft > longestTakeoverLife {
			r.LifeLeft = driver.RetainForever
		}
	}
	return r
}

// FenceForOperators returns the record's fence as it was before any runs that only waited or searched. An
// operator's finding stays true through those, and asking a provider can take longer than the pause between them.
func (s State) FenceForOperators() int64 {
	idle := s.Owner.Note.Idle
	if (s.WasReleased() || s.Phase == Held) && idle.Covers(s.attempt) && idle.Since >= s.generation {
		return idle.Since
	}
	return s.fence
}

// RunBegan returns the time to show operators for a record with this owner. That's normally when its last
// run began. A hold runs nothing, and any earlier run may have taken effect, so for a hold, it's when the
// first run began.
func (o Owner) RunBegan(generation int64, claimedAt time.Time) time.Time {
	if o.IsHold() {
		return time.UnixMicro(generation)
	}
	return claimedAt
}

// OwnerToShow returns a stored owner without its window and note.
func OwnerToShow(stored string) string {
	return withoutMark(withoutMark(stored, windowOpening), noteOpening)
}

// OwnerOfLastCall is like [OwnerToShow], but also leaves out a hold.
func OwnerOfLastCall(stored string) string {
	if _, call, isHold := cutHold(stored); isHold {
		stored = call
	}
	return OwnerToShow(stored)
}
