// Package envelope defines the layout of a stored outcome. The bytes contain everything that is
// needed to read them:
//
//	byte     the format, 1
//	byte     the number of transforms that were applied; 0 if there are none
//	byte     the kind: a result, a failure, or a success without its result
//	string   the name of the codec
//	string   the name of the type of a result, or the name of a failure
//	string   the text of a failure, or what a result lacks, which is usually nothing
//	bytes    the payload, up to the checksum
//	4 bytes  the checksum, CRC-32C of all bytes before it
//
// A string is its length as a uvarint, followed by its bytes.
//
// If transforms were applied, the first two bytes are followed by the names of the transforms as
// strings, in the order in which they were applied, then by the transformed outcome, and then by
// the checksum. When the transforms have been undone, the outcome has the layout above, without a
// checksum.
//
// Without the checksum, corrupted bytes could decode to a valid but wrong value.
package envelope

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Format is the format that this package writes, and the newest one that it can read.
const Format = 1

// Kind is the kind of an outcome. Its numbers are stored.
type Kind uint8

// The kinds.
const (
	Value   Kind = 1 // the result of the function
	Failure Kind = 2 // a failure of the function
	Omitted Kind = 3 // the function succeeded, and its result was too large to store or could not be encoded; but see OnlyCommitted
)

// OnlyCommitted is the Text of an [Omitted] outcome whose function committed an enlisted
// transaction, but isn't known to have succeeded. It's stored, and earlier releases ignore it.
const OnlyCommitted = "committed"

// Outcome is a stored outcome.
type Outcome struct {
	Kind    Kind
	Codec   string
	Name    string
	Text    string
	Payload []byte

	// Transforms lists the names of the transforms that were applied to the outcome. If there are
	// any, Payload is the transformed outcome, and the other fields are empty.
	Transforms []string
}

var (
	// ErrNewer: the outcome was written by a newer version of idem.
	ErrNewer = errors.New("the data was written in a newer format")
	// ErrMalformed: the bytes are not an outcome, or are damaged.
	ErrMalformed = errors.New("malformed outcome")
)

// AppendHeader appends everything that comes before the payload. The caller appends the payload.
func AppendHeader(dst []byte, kind Kind, codec, name, text string) []byte {
	dst = append(dst, Format, 0, byte(kind))
	for _, s := range [...]string{codec, name, text} {
		dst = appendString(dst, s)
	}
	return dst
}

// MaxTransforms is the largest number of transforms that can be applied to an outcome.
const MaxTransforms = 8

// AppendTransformed appends everything that comes before a transformed outcome. The caller appends
// the transformed outcome.
func AppendTransformed(dst []byte, names []string) []byte {
	dst = append(dst, Format, byte(len(names))) //nolint:gosec // at most MaxTransforms
	for _, name := range names {
		dst = appendString(dst, name)
	}
	return dst
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// SumSize is the length of the checksum that [Close] appends, in bytes.
const SumSize = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Close appends the checksum.
func Close(data []byte) []byte {
	return binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
}

// Open verifies the checksum and returns the bytes before it, without copying them.
func Open(stored []byte) ([]byte, error) {
	if len(stored) > 0 && stored[0] > Format {
		return nil, fmt.Errorf("%w (version %d)", ErrNewer, stored[0])
	}
	body := stored[:max(len(stored)-SumSize, 0)]
	if len(body) == 0 || crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(stored[len(body):]) {
		return nil, fmt.Errorf("%w: checksum mismatch in %d bytes", ErrMalformed, len(stored))
	}
	return body, nil
}

// IsTransformed reports whether transforms were applied to the outcome. data is the result of
// [Open].
func IsTransformed(data []byte) bool { return len(data) > 1 && data[1] > 0 }

// Parse reads an outcome. data is the result of [Open]. The payload shares memory with data. Parse
// allocates only the strings, which are not longer than data.
func Parse(data []byte) (Outcome, error) {
	switch {
	case len(data) < 3:
		return Outcome{}, fmt.Errorf("%w: %d bytes", ErrMalformed, len(data))
	case data[0] > Format:
		return Outcome{}, fmt.Errorf("%w (version %d)", ErrNewer, data[0])
	case data[0] != Format, data[1] > MaxTransforms:
		return Outcome{}, ErrMalformed
	}
	if n := data[1]; n > 0 {
		o := Outcome{Transforms: make([]string, n), Payload: data[2:]}
		for i := range o.Transforms {
			var err error
			if o.Transforms[i], o.Payload, err = cutString(o.Payload); err != nil {
				return Outcome{}, err
			}
		}
		return o, nil
	}
	o := Outcome{Kind: Kind(data[2])}
	if o.Kind < Value || o.Kind > Omitted {
		return Outcome{}, fmt.Errorf("%w: kind %d", ErrMalformed, o.Kind)
	}
	o.Payload = data[3:]
	for _, s := range [...]*string{&o.Codec, &o.Name, &o.Text} {
		var err error
		if *s, o.Payload, err = cutString(o.Payload); err != nil {
			return Outcome{}, err
		}
	}
	return o, nil
}

// cutString reads a string at the beginning of data, and returns it with the rest of data.
func cutString(data []byte) (s string, rest []byte, err error) {
	n, size := binary.Uvarint(data)
	if size <= 0 || n > uint64(len(data)-size) { //nolint:gosec // size is at most len(data)
		return "", nil, ErrMalformed
	}
	end := size + int(n) //nolint:gosec // n is at most len(data)
	return string(data[size:end]), data[end:], nil
}
