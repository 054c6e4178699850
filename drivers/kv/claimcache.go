package idemkv

import (
	"sync"

	"github.com/idem-go/idem/driver"
)

// maxCachedClaims bounds the memory used by claims that this process never finishes, for example
// because it lost them.
const maxCachedClaims = 4096

// claimCache remembers the claimed records that this process wrote, so that their owners don't have
// to read them back.
type claimCache struct {
	mu      sync.Mutex
	records map[recordID]snapshot
}

// update caches a record that was just written if it's claimed, and evicts it otherwise.
func (c *claimCache) update(written *snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()

	delete(c.records, written.id)
	if written.State != driver.StateClaimed || written.revision == "" {
		return
	}

	if c.records == nil {
		c.records = make(map[recordID]snapshot)
	}
	if len(c.records) >= maxCachedClaims {
		for id := range c.records {
			delete(c.records, id)
			break
		}
	}
	c.records[written.id] = *written
}

// take removes a record from the cache and returns it.
func (c *claimCache) take(id recordID) (snapshot, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	claimed, ok := c.records[id]
	delete(c.records, id)
	return claimed, ok
}
