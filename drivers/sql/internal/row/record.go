package idemsql

import (
	"database/sql"
	"fmt"
	"math"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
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

// checkFor is like check, and returns [driver.ErrNewerFormat] if a call with the given format must not judge the record.
func (r *record) checkFor(format int) error {
	if r.format > int64(format) {
		return driver.ErrNewerFormat
	}
	return r.check()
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

// decoded returns the record as the rules know it, and the time at which it was read. The row does not tell whether the
// key has steps, nor when it is due.
func (r *record) decoded() (rules.Record, rules.Clock) {
	d := rules.Record{
		Fence:       r.fence,
		Generation:  r.generation,
		Attempt:     rules.Clamp(r.attempt),
		Format:      rules.Clamp(r.format),
		Fingerprint: r.fingerprint,
		Payload:     r.outcome,
		ClaimedAt:   rules.Time(r.claimedAt),
		End:         rules.Time(r.base()),
		Retention:   span(r.retention),
		State:       r.state,
		Guarantee:   r.guarantee,
		OnLapse:     r.onLapse,
		TookOver:    r.tookOver,
		StepsKept:   r.marks&markStepsKept != 0,
		Resolved:    r.resolved(),
	}
	copy(d.Token[:], r.token)
	if r.state != driver.StateReleased { // a released record has neither, whatever its columns say
		d.Owner = string(r.owner)
		d.Tombstone = span(r.tombstone)
	}
	return d, clockAt(r.now, r.unit)
}

func span(column sql.NullInt64) rules.Span {
	if !column.Valid {
		return rules.Forever
	}
	return rules.Span(column.Int64)
}

// clockAt returns the database's clock, which has the given resolution, when it shows the time now.
func clockAt(now int64, resolution time.Duration) rules.Clock {
	return rules.Clock{Now: rules.Time(now), Unit: time.Microsecond, Tick: resolution}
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
