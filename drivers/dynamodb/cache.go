package idemdynamodb

import (
	"sync"

	"github.com/idem-go/idem/driver"
)

const (
	maxCacheSize       = 16 << 20 // in bytes
	cachedItemOverhead = 1 << 10  // an estimate for everything but the payload
)

// itemCache holds recently seen items that have no outcome yet. It saves an owner from reading
// before each write, and lets a waiting duplicate poll with reads. An entry may be stale, so it's
// only a guess for [updateFromGuess].
type itemCache struct {
	mu    sync.Mutex
	items map[driver.Key]*item // never modified
	size  int
}

// get returns nil if the key has no entry.
func (c *itemCache) get(key driver.Key) *item {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[key]
}

// observe updates the cache with an item's latest state. If the cache is full, it evicts arbitrary
// entries.
func (c *itemCache) observe(it item) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.evict(it.key)
	if it.revision == "" || it.State == driver.StateCompleted && !it.hold.exists() {
		return
	}

	c.size += cachedSize(&it)
	for key := range c.items {
		if c.size <= maxCacheSize {
			break
		}
		c.evict(key)
	}
	if c.items == nil {
		c.items = make(map[driver.Key]*item)
	}
	c.items[it.key] = &it
}

func (c *itemCache) evict(key driver.Key) {
	if it, ok := c.items[key]; ok {
		c.size -= cachedSize(it)
		delete(c.items, key)
	}
}

func cachedSize(it *item) int { return cachedItemOverhead + len(it.Payload) }
