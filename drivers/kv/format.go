package idemkv

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/record"
)

// Each value in a backend has this frame:
//
//	version (1 byte), kind (1 byte), nonce (8 bytes), fields, CRC-32C of all that (4 bytes, big-endian)
//
// Every later version keeps the first byte and the checksum, so damage can be told from a newer format. A field is a
// signed varint, or bytes with their length as a signed varint before them. The folder testdata has values of each version.
const (
	formatVersion = 1

	headerSize   = 2 + len(nonce{})
	checksumSize = 4

	// recordOverhead is more than all fields of a record together, apart from its outcome or input.
	recordOverhead = 4 << 10
	maxFingerprint = 1 << 10
)

// The kinds of values.
const (
	kindRecord         = 'r'
	kindDeletionMarker = 'm' // stands for a deleted record, and has no fields
	kindIndexEntry     = 'e' // an index entry or a link; its field is the ID of the record that it belongs to
)

// storedRecord is a record, with what the driver keeps beside it. Its zero value stands for a key without a record.
type storedRecord struct {
	record.Record

	key       driver.Key
	writtenAt record.Time

	// The keys of the record's index entries. Each is empty if the record needs none.
	expiryEntry     string
	unfinishedEntry string

	isFirstWrite bool     // the write of this value created the key in the backend
	step         stepLink // set once the record has been completed as a step of another key
}

// stepLink says which key a step belongs to.
type stepLink struct {
	parent     recordID
	generation int64
	name       string
}

// flagFields returns the boolean fields of a record. The first one is stored in the lowest bit.
func (r *storedRecord) flagFields() []*bool {
	return []*bool{&r.TookOver, &r.StepsKept, &r.Resolved, &r.HasSteps, &r.Pinned, &r.isFirstWrite}
}

// encode returns the value of a record, or a marker if there is no record.
func (r *storedRecord) encode(n nonce) []byte {
	if r.State == record.Free {
		return newFrameWriter(kindDeletionMarker, n, 0).finish()
	}

	var flags int64
	for bit, flag := range r.flagFields() {
		if *flag {
			flags |= 1 << bit
		}
	}

	w := newFrameWriter(kindRecord, n, len(r.Payload)+512)
	w.appendInts(int64(r.Format), int64(r.State), int64(r.Guarantee), int64(r.OnLapse), flags)
	w.appendInts(r.Fence, r.Generation, int64(r.Attempt))
	w.appendInts(int64(r.writtenAt), int64(r.ClaimedAt), int64(r.End), int64(r.Retention), int64(r.Tombstone), int64(r.ResumeAt))
	w.appendStrings(r.key.Scope, r.key.ID, r.Owner, r.expiryEntry, r.unfinishedEntry)
	w.appendStrings(string(r.step.parent), r.step.name)
	w.appendInts(r.step.generation)
	w.appendBytes(r.Token[:])
	w.appendBytes(r.Fingerprint)
	w.appendBytes(r.Payload)
	return w.finish()
}

// decodeRecord reads the value of the record with the given ID. It returns an error that wraps [driver.ErrCorrupt] or
// [driver.ErrNewerFormat] if it cannot.
func decodeRecord(id recordID, value []byte) (storedRecord, nonce, error) {
	in, err := newFrameReader(value)
	if err != nil {
		return storedRecord{}, nonce{}, err
	}
	if in.kind == kindDeletionMarker && in.isAtEnd() {
		return storedRecord{}, in.nonce, nil
	}

	var r storedRecord
	r.Format = record.Clamp(in.readInt())
	r.State = driver.State(in.readUint8())
	r.Guarantee = driver.Guarantee(in.readUint8())
	r.OnLapse = driver.OnLapse(in.readUint8())
	flags := in.readInt()
	for bit, flag := range r.flagFields() {
		*flag = flags&(1<<bit) != 0
	}

	r.Fence = in.readInt()
	r.Generation = in.readInt()
	r.Attempt = record.Clamp(in.readInt())

	r.writtenAt = record.Time(in.readInt())
	r.ClaimedAt = record.Time(in.readInt())
	r.End = record.Time(in.readInt())
	r.Retention = record.Span(in.readInt())
	r.Tombstone = record.Span(in.readInt())
	r.ResumeAt = record.Time(in.readInt())

	r.key.Scope = string(in.readBytes())
	r.key.ID = string(in.readBytes())
	r.Owner = string(in.readBytes())
	r.expiryEntry = string(in.readBytes())
	r.unfinishedEntry = string(in.readBytes())

	r.step.parent = recordID(in.readBytes())
	r.step.name = string(in.readBytes())
	r.step.generation = in.readInt()

	copy(r.Token[:], in.readBytes())
	r.Fingerprint = in.readBytes()
	r.Payload = in.readBytes()

	_, hasParent := parseID(string(r.step.parent))
	switch {
	case in.kind != kindRecord, !in.isAtEnd(), !r.Valid(), !hasParent && r.step != stepLink{}:
		return storedRecord{}, nonce{}, errs.Wrapf(driver.ErrCorrupt, "corrupt record: invalid fields")
	case recordIDOf(r.key) != id:
		return storedRecord{}, nonce{}, errs.Wrapf(driver.ErrCorrupt, "corrupt record: the stored value belongs to another key")
	}
	return r, in.nonce, nil
}

// encodeEntry returns the value of an index entry or a link.
func encodeEntry(id recordID) []byte {
	w := newFrameWriter(kindIndexEntry, newNonce(), idLength+2)
	w.appendStrings(string(id))
	return w.finish()
}

// decodeEntry returns the record that an index entry or a link belongs to. Its errors are those of [decodeRecord].
func decodeEntry(value []byte) (recordID, error) {
	in, err := newFrameReader(value)
	if err != nil {
		return "", err
	}
	id, ok := parseID(string(in.readBytes()))
	if !ok || in.kind != kindIndexEntry || !in.isAtEnd() {
		return "", errs.Wrapf(driver.ErrCorrupt, "corrupt record: a value in the index is not an index entry")
	}
	return id, nil
}
