package idemkv

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frameWriter builds a value in the frame that format.go describes.
type frameWriter struct{ value []byte }

// newFrameWriter starts a value, reserving about size bytes for its fields.
func newFrameWriter(kind byte, n nonce, size int) *frameWriter {
	value := make([]byte, 0, headerSize+size+checksumSize)
	value = append(value, formatVersion, kind)
	return &frameWriter{append(value, n[:]...)}
}

func (w *frameWriter) appendInts(numbers ...int64) {
	for _, n := range numbers {
		w.value = binary.AppendVarint(w.value, n)
	}
}

func (w *frameWriter) appendStrings(texts ...string) {
	for _, text := range texts {
		w.appendBytes([]byte(text))
	}
}

func (w *frameWriter) appendBytes(b []byte) {
	w.appendInts(int64(len(b)))
	w.value = append(w.value, b...)
}

// finish adds the checksum, and returns the value.
func (w *frameWriter) finish() []byte {
	return binary.BigEndian.AppendUint32(w.value, crc32.Checksum(w.value, castagnoli))
}

// frameReader reads a value's fields. Once a field fails to parse, [frameReader.isAtEnd] always
// returns false.
type frameReader struct {
	kind   byte
	nonce  nonce
	fields []byte
	failed bool
}

// newFrameReader verifies a value's checksum, version, and header, and returns a reader for its
// fields.
func newFrameReader(value []byte) (*frameReader, error) {
	end := len(value) - checksumSize
	switch {
	case end < 1 || crc32.Checksum(value[:end], castagnoli) != binary.BigEndian.Uint32(value[end:]):
		return nil, errs.Wrapf(driver.ErrCorrupt, "corrupt record: checksum mismatch")
	case value[0] > formatVersion:
		return nil, errs.Wrapf(driver.ErrNewerFormat, "record has format version %d, but this version of idem supports only %d; upgrade idem",
			value[0], formatVersion)
	case value[0] < 1 || end < headerSize:
		return nil, errs.Wrapf(driver.ErrCorrupt, "corrupt record: missing header")
	}
	return &frameReader{kind: value[1], nonce: nonce(value[2:headerSize]), fields: value[headerSize:end]}, nil
}

func (r *frameReader) readInt() int64 {
	n, size := binary.Varint(r.fields)
	if size <= 0 {
		r.failed = true
		return 0
	}
	r.fields = r.fields[size:]
	return n
}

// readUint8 reads a number that must fit in a byte.
func (r *frameReader) readUint8() uint8 {
	n := r.readInt()
	if n < 0 || n > math.MaxUint8 {
		r.failed = true
		return 0
	}
	return uint8(n)
}

// readBytes returns the next field without copying it, or nil if the field is empty.
func (r *frameReader) readBytes() []byte {
	n := r.readInt()
	if n < 0 || n > int64(len(r.fields)) {
		r.failed = true
		return nil
	}
	if n == 0 {
		return nil
	}
	field := r.fields[:n:n]
	r.fields = r.fields[n:]
	return field
}

// isAtEnd reports whether all fields were read, and nothing follows them.
func (r *frameReader) isAtEnd() bool { return !r.failed && len(r.fields) == 0 }
