package idemsql

import (
	"database/sql"
	"fmt"
	"math"
	"time"

	"github.com/idem-go/idem/driver"
)

// forever is the largest time, in µs. As an expiry time, it means "never".
const forever = math.MaxInt64

// fenceMemory is [driver.FenceMemory] in µs.
const fenceMemory = int64(driver.FenceMemory / time.Microsecond)

// record is a row of the table, and the time at which it was read. Times and durations are in µs.
type record struct {
	format               int64
	state                driver.State
	guarantee            driver.Guarantee
	onLapse              driver.OnLapse
	token                []byte
	fence, generation    int64
	attempt              int
	tookOver             bool
	fingerprint          []byte
	owner                []byte
	claimedAt            int64
	leaseEnd, endedAt    sql.NullInt64
	retention, tombstone sql.NullInt64 // NULL: for ever
	marks                marks
	outcome              []byte
	now                  int64
	garbled              bool // a number could not be read

	unit time.Duration // the resolution of the database's clock
}

// check returns an error that wraps [driver.ErrCorrupt] if this package cannot have written the record.
func (r *record) check() error {
	var bad string
	switch claimed := r.state == driver.StateClaimed; {
	case r.garbled:
		bad = "damaged: a number cannot be parsed"
	case !claimed && r.state != driver.StateCompleted && r.state != driver.StateUncertain && r.state != driver.StateReleased:
		bad = "in no known state"
	case claimed && !r.leaseEnd.Valid:
		bad = "claimed, but its lease has no end"
	case !claimed && !r.endedAt.Valid:
		bad = "not claimed, but has no time at which it ended"
	case r.state == driver.StateCompleted && len(r.outcome) == 0:
		bad = "completed, but has no outcome"
	case r.onLapse != driver.TakeOver && r.onLapse != driver.Uncertain:
		bad = "damaged: on_lapse is unknown"
	case len(r.token) != len(driver.Token{}) || r.fence <= 0 || r.format <= 0:
		bad = "damaged: the token, the fence or the format is missing"
	default:
		return nil
	}
	return fmt.Errorf("%w: it is %s", driver.ErrCorrupt, bad)
}

// base returns the time at which the retention begins: the end of the lease, or the time at which the record was
// completed or released.
func (r *record) base() int64 {
	if r.state == driver.StateClaimed {
		return r.leaseEnd.Int64
	}
	return r.endedAt.Int64
}

// at returns the state of the record at r.now, and the time when that state ends. State 0 means that the record has
// expired and its key is free. With [driver.TakeOver], a record stays claimed after its lease has expired, so the
// returned time is in the past.
//
// A lease or retention has ended only when the clock shows a later time than its end. Otherwise a lease could be up to
// one unit of the clock too short, because the clock does not show fractions of a unit.
func (r *record) at() (state driver.State, until int64) {
	state = r.state
	switch {
	case state == driver.StateClaimed && (r.now <= r.leaseEnd.Int64 || r.onLapse == driver.TakeOver):
		return state, r.leaseEnd.Int64
	case state == driver.StateClaimed:
		state = driver.StateUncertain
	}
	until = later(r.base(), r.retention)
	if r.now <= until {
		return state, until
	}
	if state == driver.StateReleased {
		return 0, forever
	}
	until = later(until, r.tombstone)
	if r.now <= until {
		return driver.StateExpired, until
	}
	return 0, forever
}

// leaseExpired reports whether the record is claimed, and its lease has expired.
func (r *record) leaseExpired() bool {
	return r.state == driver.StateClaimed && r.now > r.leaseEnd.Int64
}

func later(t int64, d sql.NullInt64) int64 {
	if !d.Valid || t == forever {
		return forever
	}
	return t + d.Int64
}

// left returns the time remaining until t, or 0 if t has passed.
func (r *record) left(t int64) time.Duration {
	switch {
	case t == forever:
		return driver.RetainForever
	case r.now > t:
		return 0
	}
	return max(duration(t-r.now), r.unit)
}

func clock(us int64) time.Time { return time.UnixMicro(us).UTC() }

// micros returns a duration in µs, or nil if it never ends.
func (d *dialect) micros(t time.Duration) any {
	if t == driver.RetainForever {
		return nil
	}
	return d.us(t)
}

// us returns a duration in µs, rounded up to the unit of the clock.
func (d *dialect) us(t time.Duration) int64 {
	return int64(driver.RoundUp(t, d.unit) / time.Microsecond)
}

func duration(us int64) time.Duration {
	return time.Duration(us) * time.Microsecond
}
