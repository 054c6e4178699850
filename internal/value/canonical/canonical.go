// Package canonical writes JSON documents in a form that is the same for all equal documents, so
// that the form can be hashed. It looks like JSON, but a string is written as its length and its
// bytes, without escape sequences.
//
// These rules decide which documents are equal. They never change, because fingerprints are stored:
//
//   - The order of the members of an object does not matter. A name that occurs twice is an error.
//   - The order of an array matters.
//   - Numbers are equal if their exact decimal values are equal: 1, 1.0 and 10e-1 are the same
//     number; 9007199254740992 and 9007199254740993 are different.
//   - Strings are equal if they have the same characters, no matter how they were escaped. Invalid
//     UTF-8 and half a surrogate pair are errors: JSON decoders replace them, so different strings
//     would become equal.
package canonical

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// maxDepth is how deep a document may nest.
const maxDepth = 1000

var errTooDeep = fmt.Errorf("the document is nested more than %d levels deep", maxDepth)

// Append appends the canonical form of the JSON document data to dst. Apart from sorting the
// members of objects, it takes time and memory in proportion to the length of data.
func Append(dst, data []byte) ([]byte, error) {
	if err := check(data); err != nil {
		return nil, err
	}
	w := writer{doc: data, dst: dst}
	if !w.measure(maxDepth) {
		return nil, errTooDeep
	}
	if !utf8.Valid(data) {
		return nil, errInvalidUTF8
	}
	if _, _, err := w.value(w.space(0), 0); err != nil {
		return nil, err
	}
	return w.dst, nil
}

// Room returns a length that the canonical form of data seldom exceeds. A name or a value grows by
// two bytes, and by one more for each further digit of its length.
func Room(data []byte) int {
	values := bytes.Count(data, []byte{','}) + bytes.Count(data, []byte{':'}) + 1
	return len(data) + min(2*values+len(data)/10, len(data)+2)
}

// NestsWithin reports whether data is a valid JSON document that nests at most the given number of
// levels deep.
func NestsWithin(data []byte, levels int) bool {
	w := writer{doc: data}
	return json.Valid(data) && w.measure(levels)
}

// check returns an error if data is not a valid JSON document.
func check(data []byte) error {
	if json.Valid(data) {
		return nil
	}
	var v json.RawMessage
	if err := json.Unmarshal(data, &v); err != nil {
		return err
	}
	return errors.New("invalid JSON document")
}

// writer writes the canonical form of a valid document. It writes the members of an object in
// sorted order rather than document order, so it often has to skip values. To do that quickly, it
// first finds the end of each object and array.
type writer struct {
	doc, dst []byte
	inner    []container // all objects and arrays, in the order in which they begin
	wide     []member    // the members of the open objects that have many; all such objects share this memory
}

// container is an object or an array.
type container struct {
	end   int // the position after its last byte
	after int // the index in writer.inner of the next container that is not inside it
}

// measure finds all objects and arrays of the document. It returns false if they nest more than the
// given number of levels deep.
func (w *writer) measure(levels int) bool {
	w.inner = make([]container, 0, min(countOpeningBrackets(w.doc), len(w.doc)/2+1))
	var few [8]int // avoids an allocation for most documents
	open := few[:0]
	for i := 0; i < len(w.doc); i++ {
		switch w.doc[i] {
		case '"':
			end, _ := w.stringEnd(i)
			i = end - 1
		case '{', '[':
			if open = append(open, len(w.inner)); len(open) > levels {
				return false
			}
			w.inner = append(w.inner, container{})
		case '}', ']':
			w.inner[open[len(open)-1]] = container{end: i + 1, after: len(w.inner)}
			open = open[:len(open)-1]
		}
	}
	return true
}

// countOpeningBrackets is an upper bound on the number of objects and arrays, since it also counts
// brackets in strings.
func countOpeningBrackets(data []byte) int {
	return bytes.Count(data, []byte{'{'}) + bytes.Count(data, []byte{'['})
}

// value writes the value at position i. n is the index of the first container that begins at i or
// later. value returns the position after the value, and the index of the first container after it.
func (w *writer) value(i, n int) (end, next int, err error) {
	switch w.doc[i] {
	case '{':
		err = w.object(i, n)
		return w.inner[n].end, w.inner[n].after, err
	case '[':
		err = w.array(i, n)
		return w.inner[n].end, w.inner[n].after, err
	case '"':
		text, end, err := w.text(i)
		w.string(text)
		return end, n, err
	case 't', 'f', 'n':
		end = w.plainEnd(i)
		w.dst = append(w.dst, w.doc[i:end]...)
	default:
		end = w.plainEnd(i)
		w.dst, err = appendNumber(w.dst, string(w.doc[i:end]))
	}
	return end, n, err
}

func (w *writer) array(i, n int) error {
	end := w.inner[n].end - 1
	n++
	w.dst = append(w.dst, '[')
	for i = w.space(i + 1); i < end; {
		var err error
		if i, n, err = w.value(i, n); err != nil {
			return err
		}
		if i = w.space(i); i < end { // a comma
			w.dst = append(w.dst, ',')
			i = w.space(i + 1)
		}
	}
	w.dst = append(w.dst, ']')
	return nil
}

// member is a member of an object.
type member struct {
	name  []byte
	value int // the position of its value
	inner int // the index of the first container in its value
}

// compareNames orders members by the bytes of their names. The first byte usually decides, which
// saves a call.
func compareNames(a, b member) int {
	if len(a.name) > 0 && len(b.name) > 0 && a.name[0] != b.name[0] {
		return int(a.name[0]) - int(b.name[0])
	}
	return bytes.Compare(a.name, b.name)
}

func (w *writer) object(i, n int) error {
	var few [8]member // avoids an allocation for most objects
	members, count, err := w.members(few[:0], i, n)
	if count > len(few) {
		used := len(w.wide)
		defer func() { w.wide = w.wide[:used] }()
		w.wide = slices.Grow(w.wide, count)[:used+count]
		members, _, err = w.members(w.wide[used:used], i, n)
	}
	if err != nil {
		return err
	}
	slices.SortFunc(members, compareNames)
	w.dst = append(w.dst, '{')
	for i, m := range members {
		if i > 0 {
			if bytes.Equal(m.name, members[i-1].name) {
				return fmt.Errorf("duplicate member %q", m.name)
			}
			w.dst = append(w.dst, ',')
		}
		w.string(m.name)
		w.dst = append(w.dst, ':')
		if _, _, err := w.value(m.value, m.inner); err != nil {
			return err
		}
	}
	w.dst = append(w.dst, '}')
	return nil
}

// members reads the object that begins at w.doc[i], and appends as many of its members as the given
// slice has room for. count is the number of all members. n is the index of the object in w.inner.
func (w *writer) members(members []member, i, n int) (_ []member, count int, _ error) {
	end := w.inner[n].end - 1
	n++
	for i = w.space(i + 1); i < end; {
		name, at, err := w.text(i)
		if err != nil {
			return nil, 0, err
		}
		i = w.space(w.space(at) + 1) // after the colon
		count++
		if count <= cap(members) {
			members = append(members, member{name, i, n})
		}
		i, n = w.skip(i, n)
		if i = w.space(i); i < end { // a comma
			i = w.space(i + 1)
		}
	}
	return members, count, nil
}

// skip is like [writer.value], but writes nothing.
func (w *writer) skip(i, n int) (end, next int) {
	switch w.doc[i] {
	case '{', '[':
		return w.inner[n].end, w.inner[n].after
	case '"':
		end, _ = w.stringEnd(i)
		return end, n
	}
	return w.plainEnd(i), n
}

// space returns the position after the white space at i.
func (w *writer) space(i int) int {
	for i < len(w.doc) && w.doc[i] <= ' ' { // a valid document has no other control characters
		i++
	}
	return i
}

// plainEnd returns the position after the number or word at i.
func (w *writer) plainEnd(i int) int {
	for i < len(w.doc) && (w.doc[i] >= '0' && w.doc[i] <= '9' || w.doc[i]|0x20 >= 'a' && w.doc[i]|0x20 <= 'z' ||
		w.doc[i] == '-' || w.doc[i] == '+' || w.doc[i] == '.') {
		i++
	}
	return i
}
