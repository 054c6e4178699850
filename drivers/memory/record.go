package idemmemory

import (
	"math"
	"time"

	"github.com/idem-go/idem/driver"
)

// record is what the store keeps for a key. It fits the allocator's size class of 192 bytes. With another field, it
// would need 208.
type record struct {
	key         driver.Key
	token       driver.Token // zero if the record has no owner
	fence       int64
	generation  int64
	owner       string
	fingerprint []byte
	outcome     []byte // until there is one, the input of a function that can be resumed
	format      int32

	stepsKept bool // see [driver.ClaimResult]
	hasSteps  bool // Store.steps has the record
	pinned    bool // the record is a step of an open generation, and does not expire
	resolved  bool // see [driver.UnfinishedKey]

	attempt   int32
	state     driver.State // as last written; at returns the state at a given time
	onLapse   driver.OnLapse
	guarantee driver.Guarantee
	tookOver  bool

	claimedAt instant
	// end is the end of the lease of a claimed record. For other records, it is the time when the state last changed. The
	// retention begins at end, and the tombstone after the retention.
	end       instant
	retention time.Duration // for a released record, how long it is kept
	tombstone time.Duration

	prev, next *record // the neighbours in the queue
}

// at returns the state of the record at the time now, and the end of that state. The state is 0 if the retention and
// the tombstone have both expired.
func (r *record) at(now instant) (state driver.State, until instant) {
	state = r.state
	if r.pinned {
		return state, never
	}
	if state == driver.StateClaimed {
		if now < r.end || r.onLapse == driver.TakeOver {
			return state, r.end
		}
		state = driver.StateUncertain
	}
	until = r.end.after(r.retention)
	if now < until {
		return state, until
	}
	until = until.after(r.tombstone)
	if now < until {
		return driver.StateExpired, until
	}
	return 0, never
}

// gone returns when the record may be deleted.
func (r *record) gone() instant {
	if r.pinned || r.state == driver.StateClaimed && r.onLapse == driver.TakeOver && r.input() != nil {
		return never
	}
	return max(r.end.after(r.retention).after(r.tombstone), r.end.after(driver.FenceMemory))
}

// due returns when the store has to erase the outcome or to delete the record.
func (r *record) due() instant {
	if r.state == driver.StateCompleted && r.outcome != nil && r.tombstone > 0 && !r.pinned {
		return r.end.after(r.retention)
	}
	return r.gone()
}

// setFormat sets the format of the record.
func (r *record) setFormat(format int) {
	r.format = int32(min(format, math.MaxInt32)) //nolint:gosec // the parameters were validated, so it is above 0
}
