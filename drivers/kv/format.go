package idemkv

import (
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

// Each value in a backend has this frame:
//
//	version (1 byte), kind (1 byte), nonce (8 bytes), fields, CRC-32C of all that (4 bytes, big-endian)
//
// Every later version keeps the first byte and the checksum, so damage can be told from a newer format. A field is a
// signed varint, or bytes with their length as a signed varint before them. The folder testdata has values of each version.
const (
	version = 1

	headerSize   = 2 + len(nonce{})
	checksumSize = 4

	// recordOverhead is more than all fields of a record together, apart from its outcome or input.
	recordOverhead = 4 << 10
	maxFingerprint = 1 << 10
)

// The kinds of values.
const (
	kindRecord = 'r'
	kindMarker = 'm' // stands for a deleted record, and has no fields
	kindEntry  = 'e' // an index entry or a link; its field is the ID of the record that it belongs to
)

// stored is a record, with what the driver keeps beside it. Its zero value stands for a key without a record.
type stored struct {
	record.Record

	key       driver.Key
	writtenAt record.Time

	// The keys of the record's index entries. Each is empty if the record needs none.
	expiryEntry     string
	unfinishedEntry string

	first bool   // this write has created the key in the backend
	step  stepOf // zero unless the record has been that of a finished step
}

// stepOf says which key a step belongs to.
type stepOf struct {
	parent     recordID
	generation int64
	name       string
}

// flags returns the boolean fields of a record. The first one is stored in the lowest bit.
func (r *stored) flags() []*bool {
	return []*bool{&r.TookOver, &r.StepsKept, &r.Resolved, &r.HasSteps, &r.Pinned, &r.first}
}

// encode returns the value of a record, or a marker if there is no record.
func (r *stored) encode(n nonce) []byte {
	if r.State == record.Free {
		return newWriter(kindMarker, n, 0).seal()
	}

	var flags int64
	for bit, flag := range r.flags() {
		if *flag {
			flags |= 1 << bit
		}
	}

	w := newWriter(kindRecord, n, len(r.Payload)+512)
	w.numbers(int64(r.Format), int64(r.State), int64(r.Guarantee), int64(r.OnLapse), flags)
	w.numbers(r.Fence, r.Generation, int64(r.Attempt))
	w.numbers(int64(r.writtenAt), int64(r.ClaimedAt), int64(r.End), int64(r.Retention), int64(r.Tombstone), int64(r.ResumeAt))
	w.texts(r.key.Scope, r.key.ID, r.Owner, r.expiryEntry, r.unfinishedEntry)
	w.texts(string(r.step.parent), r.step.name)
	w.numbers(r.step.generation)
	w.bytes(r.Token[:])
	w.bytes(r.Fingerprint)
	w.bytes(r.Payload)
	return w.seal()
}

// decodeRecord reads the value of the record with the given ID. It returns an error that wraps [driver.ErrCorrupt] or
// [driver.ErrNewerFormat] if it cannot.
func decodeRecord(id recordID, value []byte) (stored, nonce, error) {
	in, err := newReader(value)
	if err != nil {
		return stored{}, nonce{}, err
	}
	if in.kind == kindMarker && in.isAtEnd() {
		return stored{}, in.nonce, nil
	}

	var r stored
	r.Format = record.Clamp(in.number())
	r.State = driver.State(in.small())
	r.Guarantee = driver.Guarantee(in.small())
	r.OnLapse = driver.OnLapse(in.small())
	flags := in.number()
	for bit, flag := range r.flags() {
		*flag = flags&(1<<bit) != 0
	}

	r.Fence = in.number()
	r.Generation = in.number()
	r.Attempt = record.Clamp(in.number())

	r.writtenAt = record.Time(in.number())
	r.ClaimedAt = record.Time(in.number())
	r.End = record.Time(in.number())
	r.Retention = record.Span(in.number())
	r.Tombstone = record.Span(in.number())
	r.ResumeAt = record.Time(in.number())

	r.key.Scope = string(in.bytes())
	r.key.ID = string(in.bytes())
	r.Owner = string(in.bytes())
	r.expiryEntry = string(in.bytes())
	r.unfinishedEntry = string(in.bytes())

	r.step.parent = recordID(in.bytes())
	r.step.name = string(in.bytes())
	r.step.generation = in.number()

	copy(r.Token[:], in.bytes())
	r.Fingerprint = in.bytes()
	r.Payload = in.bytes()

	_, hasParent := parseID(string(r.step.parent))
	switch {
	case in.kind != kindRecord, !in.isAtEnd(), !r.Valid(), !hasParent && r.step != stepOf{}:
		return stored{}, nonce{}, fmt.Errorf("%w: its fields are not valid", driver.ErrCorrupt)
	case idOf(r.key) != id:
		return stored{}, nonce{}, fmt.Errorf("%w: it belongs to another key", driver.ErrCorrupt)
	}
	return r, in.nonce, nil
}

// encodeEntry returns the value of an index entry or a link.
func encodeEntry(id recordID) []byte {
	w := newWriter(kindEntry, newNonce(), idLength+2)
	w.texts(string(id))
	return w.seal()
}

// decodeEntry returns the record that an index entry or a link belongs to. Its errors are those of [decodeRecord].
func decodeEntry(value []byte) (recordID, error) {
	in, err := newReader(value)
	if err != nil {
		return "", err
	}
	id, ok := parseID(string(in.bytes()))
	if !ok || in.kind != kindEntry || !in.isAtEnd() {
		return "", fmt.Errorf("%w: it is no index entry", driver.ErrCorrupt)
	}
	return id, nil
}
