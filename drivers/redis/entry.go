package idemredis

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

// erasedOutcome must match ERASED in erase.lua.
const erasedOutcome = "\x00"

// decodeEntry converts a record for [Store.Export]. The result lacks what only the indexes and step
// lists know.
func decodeEntry(k driver.Key, raw string) (driver.Entry, error) {
	hasMagic := strings.HasPrefix(raw, recordMagic) && len(raw) > len(recordMagic)
	if hasMagic && raw[len(recordMagic)] > layoutVersionWithInput {
		return driver.Entry{}, fmt.Errorf("%s: %w", &driver.Entry{Key: k}, driver.ErrNewerFormat)
	}
	r, isWhole := decodeRecord(inCurrentLayout(raw))
	decoded := r.toRules()
	hasItsPayload := (len(r.outcome) > 0) == (r.state == driver.StateCompleted)
	if !hasMagic || !isWhole || raw[len(recordMagic)] < layoutVersion || !hasItsPayload || !isReadable(&decoded) {
		return driver.Entry{}, fmt.Errorf("%s: %w", &driver.Entry{Key: k}, driver.ErrCorrupt)
	}
	return moving.ToEntry(k, &decoded, moving.Micros), nil
}

// inCurrentLayout converts a record of the first format, as firstformat.lua does.
func inCurrentLayout(raw string) []byte {
	if len(raw) >= headerSize && raw[:5] == recordMagic+"\x01" && raw[16:20] == "\x00\x00\x00\x01" {
		return []byte(raw[:9] + raw[10:headerSize] + "\x00" + raw[headerSize:])
	}
	return []byte(raw)
}

func (r *record) toRules() rules.Record {
	decoded := rules.Record{
		State: r.state, Guarantee: r.guarantee, OnLapse: r.onLapse, Token: r.token, Fence: r.fence, Generation: r.generation,
		Attempt: rules.Clamp(r.attempt), Format: rules.Clamp(r.format), Owner: string(r.owner), Fingerprint: r.fingerprint,
		ClaimedAt: rules.Time(r.claimedAt), End: rules.Time(r.leaseEndOrChangedAt), Retention: toSpan(r.retention), Tombstone: toSpan(r.tombstone),
		TookOver: r.hasFlag(flagTookOver), StepsKept: r.hasFlag(flagStepsKept), Resolved: r.hasFlag(flagResolved), HasSteps: r.hasFlag(flagHasSteps),
		BegunStepsKept: r.hasFlag(flagBegunStepsKept),
	}
	switch {
	case len(r.input) > 0:
		decoded.Payload = r.input
		if r.state != driver.StateUncertain || r.hasFlag(flagNeedsReconcile) {
			decoded.ResumeAt = decoded.End
		}
	case string(r.outcome) != erasedOutcome:
		decoded.Payload = r.outcome
	}
	return decoded
}

func toSpan(micros int64) rules.Span {
	if micros == foreverMicros {
		return rules.Forever
	}
	return rules.Span(micros)
}

// isReadable reports whether state.lua would accept the record's numbers.
func isReadable(r *rules.Record) bool {
	return r.Valid() && r.Generation >= 1 && r.Fence >= r.Generation && r.ClaimedAt >= 1 && r.Attempt >= 0 &&
		(r.OnLapse == driver.TakeOver || r.OnLapse == driver.Uncertain) &&
		(r.Guarantee == driver.AtLeastOnce || r.Guarantee == driver.AtMostOnce || r.Guarantee == driver.ExactlyOnce)
}

// checkEntry refuses an entry that no call could read afterward. r is the entry's record.
func (s *Store) checkEntry(e *driver.Entry, r *rules.Record) error {
	switch {
	case len(e.Payload) > s.maxOutcome:
		return moving.TooLarge(e, s.maxOutcome)
	case len(e.Fingerprint) > math.MaxUint16 || len(e.Owner) > math.MaxUint8:
		return fmt.Errorf("%w: the fingerprint or owner of %s is too long", driver.ErrTooLarge, e)
	case e.CommitMark || !isReadable(r):
		return invalidParamsf("%s is not a valid record", e)
	}
	return nil
}

// encodeRecord encodes a record that passed [Store.checkEntry].
func encodeRecord(r *rules.Record) string {
	version, payload := byte(layoutVersion), r.Payload
	switch {
	case r.State == driver.StateCompleted && len(payload) == 0:
		payload = []byte(erasedOutcome)
	case r.Input() != nil:
		version = layoutVersionWithInput
	}

	b := make([]byte, 0, headerSize+len(r.Fingerprint)+len(r.Owner)+len(payload))
	b = append(b, recordMagic...)
	b = append(b, version, byte(r.State), byte(r.OnLapse), byte(r.Guarantee), flagsOf(r))
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.Fingerprint))) //nolint:gosec // checkEntry limits it
	b = binary.BigEndian.AppendUint32(b, uint32(max(r.Attempt, 1)))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Format)) //nolint:gosec // checkEntry limits it
	b = append(b, r.Token[:]...)
	for _, n := range [...]int64{r.Fence, r.Generation, int64(r.ClaimedAt), int64(r.End)} {
		b = binary.BigEndian.AppendUint64(b, uint64(n)) //nolint:gosec // decodeInt64 converts it back
	}
	b = appendMicros(b, moving.Micros.Duration(r.Retention))
	b = appendMicros(b, moving.Micros.Duration(r.Tombstone))
	b = append(b, byte(len(r.Owner))) //nolint:gosec // checkEntry limits it
	b = append(b, r.Fingerprint...)
	b = append(b, r.Owner...)
	return string(append(b, payload...))
}

func flagsOf(r *rules.Record) byte {
	flagIf := func(flag byte, isSet bool) byte {
		if isSet {
			return flag
		}
		return 0
	}
	return flagIf(flagTookOver, r.TookOver) | flagIf(flagStepsKept, r.StepsKept) | flagIf(flagHasSteps, r.HasSteps) |
		flagIf(flagResolved, r.Resolved) | flagIf(flagAttemptIsZero, r.Attempt == 0) | flagIf(flagBegunStepsKept, r.BegunStepsKept) |
		flagIf(flagNeedsReconcile, r.State == driver.StateUncertain && r.ResumeAt != 0)
}
