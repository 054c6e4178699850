package canonical

import (
	"encoding/json"
	"math"
	"slices"
)

// Value is a value in a document that [json.Marshal] wrote. It lets a caller follow an escape
// sequence down to the field that it came from. Doing that with a [json.RawMessage] would read and
// copy the innermost value again for every level around it.
type Value struct {
	doc        *indexedDocument
	start, end int
	inner      int // the index of the first container that begins at start or later
}

type indexedDocument struct {
	writer

	replacements []int // the positions of the escape sequence \ufffd, in ascending order
}

// Index returns the outermost value of doc. ok is false if doc isn't valid JSON.
func Index(doc []byte) (root Value, ok bool) {
	d := &indexedDocument{doc: doc}
	if !json.Valid(doc) || !d.measure(math.MaxInt) {
		return Value{}, false
	}
	for i := nextReplacement(doc, 0); i >= 0; i = nextReplacement(doc, i+1) {
		d.replacements = append(d.replacements, i)
	}
	return Value{doc: d, end: len(doc)}, true
}

// JSON returns v's part of the document.
func (v Value) JSON() []byte { return v.doc.doc[v.start:v.end] }

// HidesText is like the function [HidesText], but doesn't have to read v.
func (v Value) HidesText() bool {
	first, _ := slices.BinarySearch(v.doc.replacements, v.start)
	return first < len(v.doc.replacements) && v.doc.replacements[first] < v.end
}

// Elements returns an array's elements. ok is false if v isn't an array.
func (v Value) Elements() (elements []Value, ok bool) {
	if v.JSON()[0] != '[' {
		return nil, false
	}
	return v.parts(), true
}

// Members returns an object's values by name. ok is false if v isn't an object, or if a name has
// half a surrogate pair.
func (v Value) Members() (members map[string]Value, ok bool) {
	if v.JSON()[0] != '{' {
		return nil, false
	}
	members = map[string]Value{}
	for pair := range slices.Chunk(v.parts(), 2) {
		name, _, err := v.doc.text(pair[0].start)
		if err != nil {
			return nil, false
		}
		members[string(name)] = pair[1]
	}
	return members, true
}

// parts returns an array's elements, or an object's names and values in turn.
func (v Value) parts() (parts []Value) {
	d := v.doc
	for i, n := d.space(v.start+1), v.inner+1; i < v.end-1; {
		end, next := d.skip(i, n)
		parts = append(parts, Value{doc: d, start: i, end: end, inner: n})
		i, n = d.space(d.space(end)+1), next // after the comma or colon
	}
	return parts
}
