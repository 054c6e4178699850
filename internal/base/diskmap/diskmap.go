// Package diskmap has a map that needs little memory however large it grows. It keeps the rest in a
// temporary file that only this process can read.
package diskmap

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"
	"sort"
)

const (
	partitionCount = 256     // sorting holds one partition in memory
	chunkSize      = 8 << 10 // how much of a partition is written at a time
	pageSize       = 2 << 10 // how much Get reads
)

// Map is filled first and read afterward, by one goroutine at a time. It identifies a key by a random
// 128-bit hash.
type Map struct {
	unsorted   spool
	partitions []partition // nil once the map is sorted

	sorted spool
	pages  []page
	buffer []byte
}

// partition holds the items whose hashes begin with the same byte, in the order of their arrival.
type partition struct {
	chunks []extent
	latest []byte
}

// page is a run of items in the order of their hashes.
type page struct {
	extent

	first hash
}

// New returns an empty map, which the caller must close.
func New() *Map { return &Map{partitions: make([]partition, partitionCount)} }

// Close frees the map's files.
func (m *Map) Close() error { return errors.Join(m.unsorted.close(), m.sorted.close()) }

// Put sets a key's value, replacing any earlier one. It fails once the map has been read.
func (m *Map) Put(key string, value []byte) error {
	if m.partitions == nil {
		return errors.New("diskmap: Put after the map was read")
	}
	h := hashOf(key)
	p := &m.partitions[h[0]>>56]
	if len(p.latest) > 0 && len(p.latest)+maxHeaderSize+len(value) > chunkSize {
		chunk, err := m.unsorted.write(p.latest)
		if err != nil {
			return err
		}
		p.chunks, p.latest = append(p.chunks, chunk), p.latest[:0]
	}
	p.latest = item{h, value}.appendTo(p.latest)
	return nil
}

// Get returns a key's value.
func (m *Map) Get(key string) (value []byte, found bool, err error) {
	if err := m.sort(); err != nil {
		return nil, false, err
	}
	h := hashOf(key)
	next := sort.Search(len(m.pages), func(i int) bool { return m.pages[i].first.compare(h) > 0 })
	if next == 0 {
		return nil, false, nil
	}
	if m.buffer, err = m.sorted.appendTo(m.buffer[:0], m.pages[next-1].extent); err != nil {
		return nil, false, err
	}
	for rest := m.buffer; len(rest) > 0; {
		var it item
		if it, rest = cutItem(rest); it.hash == h {
			return bytes.Clone(it.value), true, nil
		}
	}
	return nil, false, nil
}

// Join calls f with both values of each key that's in either map, in no particular order. A value is nil
// only if its map lacks the key, and it's valid until f returns.
func Join(a, b *Map, f func(a, b []byte) error) error {
	left, right := cursor{m: a}, cursor{m: b}
	err := cmp.Or(a.sort(), b.sort())
	if err == nil {
		err = cmp.Or(left.advance(), right.advance())
	}
	for err == nil && (left.value != nil || right.value != nil) {
		switch order := left.hash.compare(right.hash); {
		case right.value == nil || left.value != nil && order < 0:
			err = cmp.Or(f(left.value, nil), left.advance())
		case left.value == nil || order > 0:
			err = cmp.Or(f(nil, right.value), right.advance())
		default:
			err = cmp.Or(f(left.value, right.value), left.advance(), right.advance())
		}
	}
	return err
}

// cursor reads a sorted map's items in order. Its value is nil after the last one.
type cursor struct {
	item

	m            *Map
	nextPage     int
	buffer, rest []byte
}

func (c *cursor) advance() (err error) {
	c.value = nil
	if len(c.rest) == 0 {
		if c.nextPage == len(c.m.pages) {
			return nil
		}
		if c.buffer, err = c.m.sorted.appendTo(c.buffer[:0], c.m.pages[c.nextPage].extent); err != nil {
			return err
		}
		c.rest = c.buffer
		c.nextPage++
	}
	c.item, c.rest = cutItem(c.rest)
	return nil
}

func (m *Map) sort() (err error) {
	if m.partitions == nil {
		return nil
	}
	m.pages = nil // in case an earlier attempt failed
	var all []byte
	var items []item
	for _, p := range m.partitions {
		all, items = all[:0], items[:0]
		for _, chunk := range p.chunks {
			if all, err = m.unsorted.appendTo(all, chunk); err != nil {
				return err
			}
		}
		all = append(all, p.latest...)
		for rest := all; len(rest) > 0; {
			var it item
			it, rest = cutItem(rest)
			items = append(items, it)
		}
		// The later of two values is nearer to the end of all, so it has less capacity, and comes first.
		slices.SortFunc(items, func(a, b item) int { return cmp.Or(a.hash.compare(b.hash), cap(a.value)-cap(b.value)) })
		if err := m.writePages(slices.CompactFunc(items, func(a, b item) bool { return a.hash == b.hash })); err != nil {
			return err
		}
	}
	m.partitions = nil
	return m.unsorted.close()
}

func (m *Map) writePages(items []item) (err error) {
	for len(items) > 0 {
		next := page{first: items[0].hash}
		for m.buffer = m.buffer[:0]; len(items) > 0 && len(m.buffer) < pageSize; items = items[1:] {
			m.buffer = items[0].appendTo(m.buffer)
		}
		if next.extent, err = m.sorted.write(m.buffer); err != nil {
			return err
		}
		m.pages = append(m.pages, next)
	}
	return nil
}

type hash [2]uint64

// All maps share their seeds, so that they have the same order.
var seeds = [...]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func hashOf(key string) hash {
	return hash{maphash.String(seeds[0], key), maphash.String(seeds[1], key)}
}

func (h hash) compare(other hash) int {
	if h[0] != other[0] {
		return cmp.Compare(h[0], other[0])
	}
	return cmp.Compare(h[1], other[1])
}

// item is stored as its hash, the length of its value, and that value.
type item struct {
	hash  hash
	value []byte
}

const (
	hashSize      = 16
	maxHeaderSize = hashSize + binary.MaxVarintLen64
)

func (it item) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, it.hash[0]), it.hash[1])
	return append(binary.AppendVarint(b, int64(len(it.value))), it.value...)
}

func cutItem(b []byte) (it item, rest []byte) {
	it.hash = hash{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
	length, n := binary.Varint(b[hashSize:])
	rest = b[hashSize+n:]
	it.value = rest[:length]
	return it, rest[length:]
}
