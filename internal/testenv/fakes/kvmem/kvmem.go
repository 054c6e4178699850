// Package kvmem is a backend of package idemkv in memory, which can behave like several kinds of
// stores.
package kvmem

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Kind says how a [Backend] uses the freedom that the interface leaves. The zero Kind is like etcd.
type Kind struct {
	Restarts  bool // a revision counts the writes of its key, and starts at 1 after a deletion
	ByValue   bool // the revision is the value
	Untold    bool // Put does not return the new revision
	Unordered bool // Scan returns the whole folder, in any order
	Paged     bool // Scan returns up to three keys
}

// Kinds has the kinds that tests should try, by name.
var Kinds = map[string]Kind{
	"global revisions":     {},
	"restarting revisions": {Restarts: true, Paged: true},
	"compares values":      {ByValue: true, Unordered: true},
	"untold revisions":     {Untold: true},
}

// Backend implements idemkv.Backend. Its zero value is an empty store.
type Backend struct {
	Kind Kind

	mu     sync.Mutex
	items  map[string]item
	writes int
}

type item struct {
	value    string
	revision string
	writes   int
}

// Get implements idemkv.Backend.
func (b *Backend) Get(_ context.Context, key string) (value []byte, revision string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	it := b.items[key]
	return []byte(it.value), it.revision, nil
}

// Put implements idemkv.Backend.
func (b *Backend) Put(_ context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.items[key].revision != revision {
		return "", false, nil
	}

	newRevision = b.set(key, value)
	if b.Kind.Untold {
		return "", true, nil
	}
	return newRevision, true, nil
}

// Set writes a value whatever the revision is, and returns the new one.
func (b *Backend) Set(key string, value []byte) (revision string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.set(key, value)
}

func (b *Backend) set(key string, value []byte) (revision string) {
	b.writes++
	it := item{value: string(value), revision: strconv.Itoa(b.writes), writes: b.items[key].writes + 1}
	switch {
	case b.Kind.Restarts:
		it.revision = strconv.Itoa(it.writes)
	case b.Kind.ByValue:
		it.revision = it.value
	}

	if b.items == nil {
		b.items = make(map[string]item)
	}
	b.items[key] = it
	return it.revision
}

// Delete implements idemkv.Backend.
func (b *Backend) Delete(_ context.Context, key, revision string) (deleted bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.items[key].revision != revision {
		return false, nil
	}
	delete(b.items, key)
	return true, nil
}

// Scan implements idemkv.Backend.
func (b *Backend) Scan(_ context.Context, folder, after string, limit int) (keys []string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key := range b.items {
		if strings.HasPrefix(key, folder) && (key > after || b.Kind.Unordered) {
			keys = append(keys, key)
		}
	}
	if b.Kind.Unordered {
		return keys, nil
	}

	if b.Kind.Paged {
		limit = min(limit, 3)
	}
	slices.Sort(keys)
	return keys[:min(len(keys), limit)], nil
}

// Keys returns all keys, sorted.
func (b *Backend) Keys() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.items))
}
