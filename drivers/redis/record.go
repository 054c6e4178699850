package idemredis

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
)

// A record is one string: a head with the fields below, followed by the fingerprint, the owner and the outcome. It
// needs a third of the memory of a hash with the same fields (docs/reference/redis.md). All numbers are big-endian. The 8-byte
// numbers are signed, because -1 means for ever. Times are in µs since 1970, and durations in µs. The scripts use the
// same layout (LAYOUT in state.lua). They do not change a record with a higher version. A record that has
// an input in the place of the outcome has the version 2.
//
//	 0  "idem"                   19  token
//	 4  version                  35  fence
//	 5  state                    43  generation
//	 6  OnLapse                  51  time of the claim
//	 7  guarantee                59  end of the lease, or time of the last change of state
//	 8  flags                    67  retention; of a released record: how long it is kept
//	 9  fingerprint, its length  75  tombstone
//	11  attempt                  83  owner, its length
//	15  format
const (
	magic           = "idem"
	layout          = 1
	layoutWithInput = 2
	headSize        = 84
)

// The flags of a record; the same numbers are in state.lua. A version that knows only the first one removes the others
// when it claims the key.
const (
	flagTookOver  byte = 1 << iota
	flagStepsKept      // see [driver.ClaimResult.StepsKept]
	flagHasSteps       // a step has finished
	flagResolved       // no run has begun since the key was resolved as not run
	flagNoAttempt      // the attempt is 0, although 1 is stored
	flagReconcile      // the record was completed with [driver.CompleteParams.Unfinished]
)

// The scripts use these values for a time or a duration that has no limit.
const (
	never   = 1 << 53 // for a time
	forever = -1      // for a duration
)

// record is a record that a script has returned. The script has checked that it is valid.
type record struct {
	state       driver.State // as stored; the script returns the current state separately
	onLapse     driver.OnLapse
	guarantee   driver.Guarantee
	flags       byte
	attempt     int
	format      int
	token       driver.Token
	fence       int64
	generation  int64
	claimedAt   int64
	end         int64
	retention   int64
	tombstone   int64
	fingerprint []byte
	owner       []byte
	outcome     []byte
	input       []byte
}

// decode decodes a record. ok is false if b is too short to be one.
func decode(b []byte) (r record, ok bool) {
	if len(b) < headSize {
		return record{}, false
	}
	ownerAt := headSize + int(binary.BigEndian.Uint16(b[9:]))
	outcomeAt := ownerAt + int(b[83])
	if len(b) < outcomeAt {
		return record{}, false
	}
	r = record{
		state:       driver.State(b[5]),
		onLapse:     driver.OnLapse(b[6]),
		guarantee:   driver.Guarantee(b[7]),
		flags:       b[8],
		attempt:     int(binary.BigEndian.Uint32(b[11:])),
		format:      int(binary.BigEndian.Uint32(b[15:])),
		token:       driver.Token(b[19:35]),
		fence:       number(b[35:]),
		generation:  number(b[43:]),
		claimedAt:   number(b[51:]),
		end:         number(b[59:]),
		retention:   number(b[67:]),
		tombstone:   number(b[75:]),
		fingerprint: b[headSize:ownerAt:ownerAt],
		owner:       b[ownerAt:outcomeAt],
		outcome:     b[outcomeAt:],
	}
	if r.has(flagNoAttempt) {
		r.attempt = 0
	}
	if b[4] == layoutWithInput {
		r.input = r.outcome
		r.outcome = nil
	}
	return r, true
}

func (r *record) has(flag byte) bool { return r.flags&flag != 0 }

// head is what the first headSize bytes of a record say about its entries in indexes.
type head struct {
	generation int64
	hasInput   bool
	hasSteps   bool
}

// decodeHead returns the zero head if b is too short.
func decodeHead(b []byte) head {
	if len(b) < headSize {
		return head{}
	}
	return head{generation: number(b[43:]), hasInput: b[4] == layoutWithInput, hasSteps: b[8]&flagHasSteps != 0}
}

// pack returns the record of a newly claimed key in two parts. The script adds the fields between them, which depend on
// the server's clock: the fence, the generation, the time of the claim and the end of the lease.
func pack(p *driver.ClaimParams) (before, behind string) {
	const at = 35
	version := byte(layout)
	if len(p.Input) > 0 {
		version = layoutWithInput
	}
	var flags byte
	if p.KeepSteps {
		flags = flagStepsKept
	}

	b := make([]byte, 0, headSize-32+len(p.Fingerprint)+len(p.Owner)+len(p.Input))
	b = append(b, magic...)
	b = append(b, version, byte(driver.StateClaimed), byte(p.OnLapse), byte(p.Guarantee), flags)
	b = binary.BigEndian.AppendUint16(b, uint16(len(p.Fingerprint))) //nolint:gosec // checkClaim limits it
	b = binary.BigEndian.AppendUint32(b, 1)
	b = binary.BigEndian.AppendUint32(b, uint32(p.Format)) //nolint:gosec // checkClaim limits it
	b = append(b, p.Token[:]...)
	b = appendMicros(b, p.Retention)
	b = appendMicros(b, p.Tombstone)
	b = append(b, byte(len(p.Owner))) //nolint:gosec // at most driver.MaxOwner
	b = append(b, p.Fingerprint...)
	b = append(b, p.Owner...)
	b = append(b, p.Input...)
	s := string(b)
	return s[:at], s[at:]
}

func number(b []byte) int64 {
	return int64(binary.BigEndian.Uint64(b)) //nolint:gosec // it was an int64 when it was stored
}

// inMicros returns d in µs, rounded up. For [driver.RetainForever], it returns the constant forever.
func inMicros(d time.Duration) int64 {
	if d == driver.RetainForever {
		return forever
	}
	return int64(driver.RoundUp(d, precision) / precision)
}

func appendMicros(b []byte, d time.Duration) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(inMicros(d))) //nolint:gosec // number converts it back
}

// micros returns a duration as an argument of a script.
func micros(d time.Duration) string { return strconv.FormatInt(inMicros(d), 10) }

// left returns the time from now until the given time.
func left(now, until int64) time.Duration {
	d := until - now
	if until >= never || d > math.MaxInt64/int64(precision) {
		return driver.RetainForever
	}
	return time.Duration(max(d, 0)) * precision
}

func clock(t int64) time.Time { return time.UnixMicro(t).UTC() }
