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
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
)

// maxDepth is how deep a document may nest.
const maxDepth = 1000

var (
	errTooDeep = fmt.Errorf("the document is nested more than %d levels deep", maxDepth)
	errSyntax  = errors.New("invalid JSON document")
)

// Append appends the canonical form of the JSON document data to dst. Apart from sorting the
// members of objects, it takes time and memory in proportion to the length of data.
func Append(dst, data []byte) ([]byte, error) {
	e := encoder{doc: data, dst: dst}
	if err := e.document(); err != nil {
		return nil, cmp.Or(check(data), err) // encoding/json describes a syntax error better
	}
	return e.dst, nil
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
	return errSyntax
}

// writer finds its way around a valid document, or writes the canonical form of a [Tree]. To skip
// values quickly, it first finds the end of each object and array.
type writer struct {
	doc, dst []byte
	inner    []container // all objects and arrays, in the order in which they begin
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

// skip returns the position after the value at i, and the index of the first container after it. n is
// the index of the first container that begins at i or later.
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
