package codec

import (
	"bytes"
	"slices"
)

// guardedReader is the input of a type that decodes itself with vmihailenco/msgpack.
//
// When that package expects a map but finds an extension, it reads the extension's payload as the
// map, and allocates space for the declared number of entries. The payload of a timestamp may begin
// with any byte, so the data alone does not show the mistake. But the package reads a header with
// ReadByte and a payload with Read. So ReadByte returns an error at the start of a payload that
// begins like a map but is not a valid one.
type guardedReader struct {
	bytes.Reader

	invalidMapOffsets []int // the offsets of payloads that begin like a map but are not valid maps, in ascending order
}

// reset sets the input to data, which scan has checked.
func (r *guardedReader) reset(data []byte) {
	r.Reset(data)
	r.invalidMapOffsets = nil

	for d := (decoder{data: data}); len(d.data) > 0; {
		h := formatsByFirstByte[d.data[0]]
		if h.valuesPerElement > 0 {
			d.readLength(h.valuesPerElement)
			continue
		}
		body := d.readPayload()
		if !h.isExtension || !beginsLikeMap(body[1:]) {
			continue
		}

		payload := body[1:]
		offset := len(data) - len(d.data) - len(payload)
		if rest, err := scan(payload, 0); err == nil && len(rest) == 0 {
			d.data = data[offset:] // the map may contain further extensions
		} else {
			r.invalidMapOffsets = append(r.invalidMapOffsets, offset)
		}
	}
}

func beginsLikeMap(payload []byte) bool {
	if len(payload) == 0 {
		return false
	}
	h := formatsByFirstByte[payload[0]]
	if len(payload) == 1 && h.lengthWidth == 0 { // one byte declares at most 15 entries, and validated data follows it
		return false
	}
	return h.valuesPerElement == valuesPerMapEntry || payload[0] == formatNil
}

// ReadByte implements [io.ByteReader].
func (r *guardedReader) ReadByte() (byte, error) {
	if _, found := slices.BinarySearch(r.invalidMapOffsets, int(r.Size())-r.Len()); found {
		return 0, errMalformed
	}
	return r.Reader.ReadByte()
}
