// Package record implements the rules for an idempotency record, for drivers that make their
// decisions in Go.
//
// Each rule is a pure function that takes a key's record, a driver method's parameters, and the
// time. Its [Result] holds what the method should return and the key's updated record. The rules
// are [Claim], [Complete], [Release], [Renew], [Resolve], [Erase], and [Postpone].
//
// A driver does the rest:
//
//   - It validates the parameters.
//   - It reads the record and its clock, and stores the changed record, in one atomic step.
//   - It finds the records that are due; see [Record.DeleteAt], [Record.EraseAt], and [Record.Due].
//   - It links a key to its steps, which are separate records; see [Record.KeepsSteps].
//
// The Redis Lua scripts and the SQL statements duplicate some of these rules so that they can
// decide in one round trip. The models in package conformance duplicate them on purpose, and must
// not import this package.
package record

import (
	"math"

	"github.com/idem-go/idem/driver"
)

// Record is what a store keeps for a key. The zero Record stands for a key that has none. Each
// driver encodes the fields in its own format. No function modifies the bytes of Fingerprint or
// Payload.
//
// The memory driver holds many of these, so the small fields are grouped together.
type Record struct {
	Token      driver.Token // from the last claim; zero once [Resolve] ends that claim
	Fence      int64
	Generation int64
	Attempt    int32
	Format     int32

	Owner       string
	Fingerprint []byte
	// Payload is the outcome if State is StateCompleted, and otherwise a resumable function's
	// input. It's empty if there's no input or the outcome was erased.
	Payload []byte

	ClaimedAt Time
	// End is when the lease expires if State is StateClaimed, and otherwise when the claim ended.
	// The retention starts at End, and the tombstone follows the retention.
	End       Time
	Retention Span // for a released record, how long it is kept
	Tombstone Span
	ResumeAt  Time // when [driver.Resumer.Unfinished] starts returning the key, or 0 if it won't

	State     driver.State // as last written, so never StateExpired; see [Record.StateAt]
	Guarantee driver.Guarantee
	OnLapse   driver.OnLapse

	TookOver  bool // see [driver.ClaimResult]
	StepsKept bool // see [driver.ClaimResult]
	Resolved  bool // see [driver.UnfinishedKey]

	// BegunStepsKept means that all of this generation's claims had [driver.ClaimParams.KeepBegunSteps].
	// Only a driver that links begun steps has to store it.
	BegunStepsKept bool

	// HasSteps means that one of this generation's steps finished, or was linked when it began. The
	// driver sets it.
	HasSteps bool
	// Pinned means that the record belongs to a finished step and doesn't expire. [Complete] sets
	// it. Once the step is no longer needed, the driver clears it or deletes the record.
	Pinned bool
}

// Result is what a rule decides. A rule that returns an error returns the zero Result, and nothing
// changes.
type Result[Answer any] struct {
	Answer Answer
	// Changed means that the driver must store Record, and may return Answer only if that succeeds.
	Changed bool
	Record  Record // zero unless Changed is true
}

// Valid reports whether the record has every field that its state requires. A driver returns
// [driver.ErrCorrupt] for a stored record that isn't valid.
func (r *Record) Valid() bool {
	if r.Format < 1 || r.Fence <= 0 || r.End <= 0 || r.Retention < 0 || r.Tombstone < 0 {
		return false
	}
	switch r.State {
	case driver.StateClaimed:
		return r.OnLapse == driver.TakeOver || r.OnLapse == driver.Uncertain && r.Retention > 0
	case driver.StateCompleted, driver.StateUncertain:
		return r.Retention > 0
	default:
		return r.State == driver.StateReleased
	}
}

// Input returns the function's input, or nil if the record has none.
func (r *Record) Input() []byte {
	if r.State == driver.StateCompleted || len(r.Payload) == 0 {
		return nil
	}
	return r.Payload
}

// Outcome returns the outcome, or nil if the record has none. It may have expired.
func (r *Record) Outcome() []byte {
	if r.State != driver.StateCompleted || len(r.Payload) == 0 {
		return nil
	}
	return r.Payload
}

// HalfDone reports whether the record has an input or a finished step, but no outcome. Only its own
// request can continue such a record.
func (r *Record) HalfDone() bool {
	return r.State != driver.StateCompleted && (r.HasSteps || len(r.Payload) > 0)
}

// hasNewerFormatThan reports whether a call with the given format must leave the record alone.
func (r *Record) hasNewerFormatThan(format int) bool { return int(r.Format) > format }

// Clamp converts n to the int32 used by Attempt and Format, returning the nearest value that fits.
func Clamp[N int | int64](n N) int32 { return int32(max(min(n, math.MaxInt32), math.MinInt32)) }
