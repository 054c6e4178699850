// Package cache provides a map of limited size whose entries expire. When the map is
// full, a new entry replaces one that has not been read recently. It chooses that
// entry with the clock algorithm (F. Corbató, 1968), so that reading needs no
// exclusive lock.
package cache

import (
	"sync"
	"sync/atomic"
	"time"
)

// Cache maps keys to values. It may be used concurrently. It has no goroutine
// and no timer: an expired entry stays in memory until another one needs its
// place.
type Cache[K comparable, V any] struct {
	mu          sync.RWMutex
	index       map[K]int // the index in slots of each key
	slots       []slot[K, V]
	clockHand   int   // the slot that [Cache.allocateSlot] examines next
	capacity    int   // the largest number of slots
	deleteCount int64 // how often Delete was called
}

type slot[K comparable, V any] struct {
	key        K
	value      V
	expiresAt  time.Time
	referenced *atomic.Bool // the entry has been read since clockHand last passed it; nil: the slot is free
}

// New returns a cache of at most size entries.
func New[K comparable, V any](size int) *Cache[K, V] {
	return &Cache[K, V]{index: make(map[K]int), capacity: size}
}

// Version returns a number that each call of [Cache.Delete] increases. Call Version
// before you read a value from the store, and pass the number to [Cache.Put]. Put then
// refuses the value if anything was deleted in the meantime.
func (c *Cache[K, V]) Version() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.deleteCount
}

// Get returns the value of key. ok is false if the key has no value, or if the
// value has expired.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	i, ok := c.index[key]
	if !ok || !time.Now().Before(c.slots[i].expiresAt) {
		return value, false
	}
	if s := &c.slots[i]; !s.referenced.Load() { // an unnecessary write would slow down other readers
		s.referenced.Store(true)
	}
	return c.slots[i].value, true
}

// Put sets the value of key, which expires at the given time. version is the
// result of [Cache.Version]. If anything was deleted since then, Put does
// nothing, because the value may be older than the deletion.
func (c *Cache[K, V]) Put(key K, value V, until time.Time, version int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deleteCount != version {
		return
	}
	i, ok := c.index[key]
	if !ok {
		i = c.allocateSlot()
	}
	c.slots[i] = slot[K, V]{key: key, value: value, expiresAt: until, referenced: new(atomic.Bool)}
	c.index[key] = i
}

// allocateSlot returns a slot for a new entry, and removes the entry that is in it.
func (c *Cache[K, V]) allocateSlot() int {
	if len(c.slots) < c.capacity {
		c.slots = append(c.slots, slot[K, V]{})
		return len(c.slots) - 1
	}
	for now := time.Now(); ; {
		i := c.clockHand
		c.clockHand = (c.clockHand + 1) % len(c.slots)
		s := &c.slots[i]
		if s.referenced == nil {
			return i
		}
		if now.Before(s.expiresAt) && s.referenced.Swap(false) {
			continue
		}
		delete(c.index, s.key)
		return i
	}
}

// Delete removes the value of key.
func (c *Cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleteCount++
	if i, ok := c.index[key]; ok {
		delete(c.index, key)
		c.slots[i] = slot[K, V]{}
	}
}
