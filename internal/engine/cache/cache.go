// Package cache provides a size-limited map whose entries expire. When it's full, a new entry
// replaces one that wasn't read recently. It picks that entry with the clock algorithm (F.
// Corbató, 1968) rather than an LRU list, so that reads don't need an exclusive lock.
package cache

import (
	"sync"
	"sync/atomic"
	"time"
)

// Cache is safe for concurrent use. It has no goroutine or timer to shut down, so an expired entry
// stays in memory until another needs its slot.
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
	referenced *atomic.Bool // set by a read and cleared by clockHand; nil if the slot is free
}

// New returns a cache of at most size entries.
func New[K comparable, V any](size int) *Cache[K, V] {
	return &Cache[K, V]{index: make(map[K]int), capacity: size}
}

// Version lets a caller detect deletions that race with its read from the store. Call it before the
// read and pass the number to [Cache.Put], which drops the value if anything was deleted in the
// meantime.
func (c *Cache[K, V]) Version() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.deleteCount
}

// Get returns the key's value unless it's missing or expired.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	i, ok := c.index[key]
	if !ok || !time.Now().Before(c.slots[i].expiresAt) {
		return value, false
	}
	// Load first, because an unnecessary write would slow down other readers.
	if s := &c.slots[i]; !s.referenced.Load() {
		s.referenced.Store(true)
	}
	return c.slots[i].value, true
}

// Put stores a value until the given time. It does nothing if anything was deleted since
// [Cache.Version] returned version, because the value may predate that deletion.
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

// allocateSlot finds room for a new entry. If the cache is full, it evicts the next entry that's
// expired or wasn't read since the clock hand last passed it.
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

// Delete removes the key, and invalidates every version that was taken before.
func (c *Cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleteCount++
	if i, ok := c.index[key]; ok {
		delete(c.index, key)
		c.slots[i] = slot[K, V]{}
	}
}
