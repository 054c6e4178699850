package canonical

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// Sorting an object's members doesn't change the length of its form, so a small object is reordered in
// place. Doing that for a large one would move its bytes again for each object around it, so those wait
// for one final copy.
const maxReorderedInPlace = 512

// usualMembers is enough room for the members of most requests.
const usualMembers = 8

// member locates a name and its value in [encoder].dst.
type member struct {
	start, end int
	initials   uint64 // the name's first bytes, which order most members without a look at dst
}

func initialsOf(name []byte) (initials uint64) {
	if len(name) >= 8 {
		return binary.BigEndian.Uint64(name)
	}
	for i, c := range name {
		initials |= uint64(c) << (56 - 8*i)
	}
	return initials
}

// postponedObject is a large object whose members, from start to end, are still in the document's order.
type postponedObject struct {
	start, end int
	sorted     []member
}

func (e *encoder) name(m member) []byte {
	start, end := textBounds(e.dst, m.start)
	return e.dst[start:end]
}

// precedes orders members by the bytes of their names.
func (e *encoder) precedes(a, b member) bool {
	return a.initials < b.initials || a.initials == b.initials && e.compareNames(a, b) < 0
}

func (e *encoder) compareNames(a, b member) int { return bytes.Compare(e.name(a), e.name(b)) }

// sortByName has its own insertion sort because, for a typical object, that saves a call for each
// comparison.
func (e *encoder) sortByName(members []member) {
	if len(members) > 2*usualMembers {
		slices.SortFunc(members, func(a, b member) int {
			if a.initials != b.initials {
				return cmp.Compare(a.initials, b.initials)
			}
			return e.compareNames(a, b)
		})
		return
	}
	for i, m := range members {
		for ; i > 0 && e.precedes(m, members[i-1]); i-- {
			members[i] = members[i-1]
		}
		members[i] = m
	}
}

// firstOutOfOrder returns the index of the first member whose name doesn't follow the previous one's,
// or 0 if there is none.
func (e *encoder) firstOutOfOrder(members []member) int {
	for i := 1; i < len(members); i++ {
		if !e.precedes(members[i-1], members[i]) {
			return i
		}
	}
	return 0
}

// sortMembers sorts the members of the object that was just written, and rejects duplicates.
func (e *encoder) sortMembers(members []member) error {
	if e.firstOutOfOrder(members) == 0 {
		return nil
	}
	start, end := members[0].start, len(e.dst)
	e.sortByName(members)
	if i := e.firstOutOfOrder(members); i > 0 {
		return fmt.Errorf("duplicate member %q", e.name(members[i]))
	}

	if end-start > len(e.scratch) {
		e.postponed = append(e.postponed, postponedObject{start: start, end: end, sorted: slices.Clone(members)})
		return nil
	}
	copy(e.scratch[:], e.dst[start:end])
	at := start
	for i, m := range members {
		if i > 0 {
			e.dst[at] = ','
			at++
		}
		at += copy(e.dst[at:], e.scratch[m.start-start:m.end-start])
	}
	return nil
}

// reorderPostponed finishes the form that begins at start.
func (e *encoder) reorderPostponed(start int) {
	if len(e.postponed) == 0 {
		return
	}
	slices.SortFunc(e.postponed, func(a, b postponedObject) int { return cmp.Compare(a.start, b.start) })
	copy(e.dst[start:], e.appendReordered(make([]byte, 0, len(e.dst)-start), start, len(e.dst)))
}

// appendReordered appends the form of the whole document or one member, with the postponed objects
// inside it in order.
func (e *encoder) appendReordered(form []byte, start, end int) []byte {
	for {
		// Search after start, because a first member begins where its own object's members do.
		next, _ := slices.BinarySearchFunc(e.postponed, start+1, func(o postponedObject, at int) int { return cmp.Compare(o.start, at) })
		if next == len(e.postponed) || e.postponed[next].start >= end {
			return append(form, e.dst[start:end]...)
		}

		object := e.postponed[next]
		form = append(form, e.dst[start:object.start]...)
		for i, m := range object.sorted {
			if i > 0 {
				form = append(form, ',')
			}
			form = e.appendReordered(form, m.start, m.end)
		}
		start = object.end
	}
}
