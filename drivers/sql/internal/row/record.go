// Package row says how a record is kept in a row of the table: it decodes rows, and computes the arguments that write them.
// It sends nothing, and knows no dialect.
package row

import (
	"database/sql"
	"fmt"
	"math"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// Forever is the largest time, in µs. As an expiry time, it means "never".
const Forever = math.MaxInt64

// FenceMemory is [driver.FenceMemory] in µs.
const FenceMemory = int64(driver.FenceMemory / time.Microsecond)

// Record is a row of the table, and the time at which it was read. Times and durations are in µs.
type Record struct {
	Format               int64
	State                driver.State
	Guarantee            driver.Guarantee
	OnLapse              driver.OnLapse
	Token                []byte
	Fence, Generation    int64
	Attempt              int
	TookOver             bool
	Fingerprint          []byte
	Owner                []byte
	ClaimedAt            int64
	LeaseEnd, EndedAt    sql.NullInt64
	Retention, Tombstone sql.NullInt64 // NULL: for ever
	marks                Marks
	Outcome              []byte
	Now                  int64
	Garbled              bool // a number could not be read

	Unit time.Duration // the resolution of the database's clock
}

// CheckFor is like [Record.Check], and returns [driver.ErrNewerFormat] if a call with the given format must not judge the record.
func (r *Record) CheckFor(format int) error {
	if r.Format > int64(format) {
		return driver.ErrNewerFormat
	}
	return r.Check()
}

// Check returns an error that wraps [driver.ErrCorrupt] if this package cannot have written the record.
func (r *Record) Check() error {
	var bad string
	switch claimed := r.State == driver.StateClaimed; {
	case r.Garbled:
		bad = "invalid number"
	case !claimed && r.State != driver.StateCompleted && r.State != driver.StateUncertain && r.State != driver.StateReleased:
		bad = "unknown state"
	case claimed && !r.LeaseEnd.Valid:
		bad = "claim has no lease end"
	case !claimed && !r.EndedAt.Valid:
		bad = "missing end time"
	case r.State == driver.StateCompleted && len(r.Outcome) == 0:
		bad = "completed without an outcome"
	case r.OnLapse != driver.TakeOver && r.OnLapse != driver.Uncertain:
		bad = "unknown on_lapse value"
	case len(r.Token) != len(driver.Token{}) || r.Fence <= 0 || r.Format <= 0:
		bad = "missing token, fence, or format"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", driver.ErrCorrupt, bad)
}

// RetentionStart returns the time at which the retention begins: the end of the lease, or the time at which the record was
// completed or released.
func (r *Record) RetentionStart() int64 {
	if r.State == driver.StateClaimed {
		return r.LeaseEnd.Int64
	}
	return r.EndedAt.Int64
}

// Decoded converts r to a [rules.Record], and returns the clock at which it was read. The row does not tell whether the key has
// steps, nor when it is due.
func (r *Record) Decoded() (rules.Record, rules.Clock) {
	d := rules.Record{
		Fence:       r.Fence,
		Generation:  r.Generation,
		Attempt:     rules.Clamp(r.Attempt),
		Format:      rules.Clamp(r.Format),
		Fingerprint: r.Fingerprint,
		Payload:     r.Outcome,
		ClaimedAt:   rules.Time(r.ClaimedAt),
		End:         rules.Time(r.RetentionStart()),
		Retention:   toSpan(r.Retention),
		State:       r.State,
		Guarantee:   r.Guarantee,
		OnLapse:     r.OnLapse,
		TookOver:    r.TookOver,
		StepsKept:   r.marks&markStepsKept != 0,
		Resolved:    r.isResolvedAsNotRun(),
	}
	copy(d.Token[:], r.Token)
	if r.State != driver.StateReleased { // a released record has no owner and no tombstone, whatever its columns say
		d.Owner = string(r.Owner)
		d.Tombstone = toSpan(r.Tombstone)
	}
	return d, ClockAt(r.Now, r.Unit)
}

func toSpan(column sql.NullInt64) rules.Span {
	if !column.Valid {
		return rules.Forever
	}
	return rules.Span(column.Int64)
}

// ClockAt returns the database's clock, which has the given resolution, when it shows the time now.
func ClockAt(now int64, resolution time.Duration) rules.Clock {
	return rules.Clock{Now: rules.Time(now), Unit: time.Microsecond, Tick: resolution}
}

// Time converts a time in µs since 1970.
func Time(us int64) time.Time { return time.UnixMicro(us).UTC() }

// Micros returns a duration in µs, rounded up to the unit of the database's clock.
func Micros(t, unit time.Duration) int64 {
	return int64(driver.RoundUp(t, unit) / time.Microsecond)
}

// microsOrNull is like [Micros], but returns nil for a duration that never ends.
func microsOrNull(t, unit time.Duration) any {
	if t == driver.RetainForever {
		return nil
	}
	return Micros(t, unit)
}

// Duration converts µs to a time.Duration.
func Duration(us int64) time.Duration {
	return time.Duration(us) * time.Microsecond
}

// ToDriverRecord converts r to a [driver.Record]. found is false if both the retention and the tombstone have expired.
func (r *Record) ToDriverRecord(k driver.Key) (rec driver.Record, found bool) {
	seen, c := r.Decoded()
	return seen.Show(k, c)
}

// HasExpiredOutcome reports whether the record still has an outcome whose retention is over.
func (r *Record) HasExpiredOutcome() bool {
	seen, c := r.Decoded()
	state, _ := seen.StateAt(c)
	return !r.Garbled && r.State == driver.StateCompleted && state != driver.StateCompleted
}

// MayRunAgain reports whether the generation may still be open. An expired record counts until it is purged, and a
// damaged one until it is forgotten.
func (r *Record) MayRunAgain(generation int64) bool {
	return r.Garbled || r.Generation == generation && r.State != driver.StateCompleted
}
