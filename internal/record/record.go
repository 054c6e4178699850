// Package record has the rules of an idempotency record, for the drivers that decide in Go.
//
// Each rule is a pure function. It takes the record of a key, the parameters of a method of package driver and the
// time. It returns a [Result]: the answer of the method, and the record that the key has afterwards. The rules are
// [Claim], [Complete], [Release], [Renew], [Resolve], [Erase] and [Postpone].
//
// A driver does the rest:
//
//   - It validates the parameters.
//   - It reads the record and its clock, and stores the changed record, as one atomic step.
//   - It finds the records whose time has come; see [Record.DeleteAt], [Record.EraseAt] and [Record.Due].
//   - It links a key and its steps, which are several records; see [Record.KeepsSteps].
//
// The Lua scripts of Redis and the SQL statements repeat some of these rules, to decide in one round trip. The models of
// package conformance repeat them on purpose, and must not import this package.
package record

import (
	"math"

	"github.com/idem-go/idem/driver"
)

// Record is what a store keeps for a key. The zero Record stands for a key that has none. Each driver encodes the
// fields in its own format. No function modifies the bytes of Fingerprint or Payload.
//
// The memory driver holds many of these, so the small fields stand together.
type Record struct {
	Token      driver.Token // of the last claim; zero after [Resolve] has ended that claim
	Fence      int64
	Generation int64
	Attempt    int32
	Format     int32

	Owner       string
	Fingerprint []byte
	// Payload is the outcome if State is StateCompleted, and otherwise the input of a function that can be resumed. It
	// is empty if there is no input, or if the outcome was erased.
	Payload []byte

	ClaimedAt Time
	// End is the end of the lease if State is StateClaimed, and otherwise the time at which the claim ended. The
	// retention begins at End, and the tombstone after the retention.
	End       Time
	Retention Span // for a released record, how long it is kept
	Tombstone Span
	ResumeAt  Time // from when [driver.Resumer.Unfinished] returns the key; 0 if it does not

	State     driver.State // as last written, so never StateExpired; see [Record.StateAt]
	Guarantee driver.Guarantee
	OnLapse   driver.OnLapse

	TookOver  bool // see [driver.ClaimResult]
	StepsKept bool // see [driver.ClaimResult]
	Resolved  bool // see [driver.UnfinishedKey]

	// HasSteps means that a step of this generation has finished. The driver sets it.
	HasSteps bool
	// Pinned means that the record is that of a finished step, and does not expire. [Complete] sets it. The driver clears
	// it, or deletes the record, when the step is not needed any more.
	Pinned bool
}

// Result is what a rule decides. A rule that returns an error returns the zero Result, and nothing changes.
type Result[Answer any] struct {
	Answer Answer
	// Changed means that the driver must store Record, and may return Answer only if that succeeds.
	Changed bool
	Record  Record // zero unless Changed is true
}

// Valid reports whether the record has all that its state needs. A driver returns [driver.ErrCorrupt] for a stored
// record that is not valid.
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

// Input returns the input of the function, or nil if the record has none.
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

// HalfDone reports whether the record has no outcome, but an input or a finished step. Only its own request can continue
// such a record.
func (r *Record) HalfDone() bool {
	return r.State != driver.StateCompleted && (r.HasSteps || len(r.Payload) > 0)
}

// hasNewerFormatThan reports whether a call with the given format must leave the record alone.
func (r *Record) hasNewerFormatThan(format int) bool { return int(r.Format) > format }

// Clamp converts a number to the type of Attempt and Format. It returns the nearest number that fits.
func Clamp[N int | int64](n N) int32 { return int32(max(min(n, math.MaxInt32), math.MinInt32)) }
