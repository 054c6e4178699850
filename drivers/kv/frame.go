package idemkv

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/idem-go/idem/driver"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writer builds a value in the frame that format.go describes.
type writer struct{ value []byte }

// newWriter begins a value whose fields have about the given size.
func newWriter(kind byte, n nonce, size int) *writer {
	value := make([]byte, 0, headerSize+size+checksumSize)
	value = append(value, version, kind)
	return &writer{append(value, n[:]...)}
}

func (w *writer) numbers(numbers ...int64) {
	for _, n := range numbers {
		w.value = binary.AppendVarint(w.value, n)
	}
}

func (w *writer) texts(texts ...string) {
	for _, text := range texts {
		w.bytes([]byte(text))
	}
}

func (w *writer) bytes(b []byte) {
	w.numbers(int64(len(b)))
	w.value = append(w.value, b...)
}

// seal adds the checksum, and returns the value.
func (w *writer) seal() []byte {
	return binary.BigEndian.AppendUint32(w.value, crc32.Checksum(w.value, castagnoli))
}

// reader reads the fields of a value. After a field that cannot be read, [reader.isAtEnd] is never true.
type reader struct {
	kind   byte
	nonce  nonce
	fields []byte
	failed bool
}

// newReader checks the frame of a value.
func newReader(value []byte) (*reader, error) {
	end := len(value) - checksumSize
	switch {
	case end < 1 || crc32.Checksum(value[:end], castagnoli) != binary.BigEndian.Uint32(value[end:]):
		return nil, fmt.Errorf("%w: its checksum is wrong", driver.ErrCorrupt)
	case value[0] > version:
		return nil, fmt.Errorf("%w: it has version %d, and this program knows %d: upgrade idem", driver.ErrNewerFormat, value[0], version)
	case value[0] < 1 || end < headerSize:
		return nil, fmt.Errorf("%w: it has no header", driver.ErrCorrupt)
	}
	return &reader{kind: value[1], nonce: nonce(value[2:headerSize]), fields: value[headerSize:end]}, nil
}

func (r *reader) number() int64 {
	n, size := binary.Varint(r.fields)
	if size <= 0 {
		r.failed = true
		return 0
	}
	r.fields = r.fields[size:]
	return n
}

// small reads a number that fits a byte.
func (r *reader) small() uint8 {
	n := r.number()
	if n < 0 || n > math.MaxUint8 {
		r.failed = true
		return 0
	}
	return uint8(n)
}

// bytes returns a part of the value, or nil for an empty field.
func (r *reader) bytes() []byte {
	n := r.number()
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
func (r *reader) isAtEnd() bool { return !r.failed && len(r.fields) == 0 }
