package idemkv

import (
	"sync"

	"github.com/idem-go/idem/driver"
)

// maxCachedClaims limits the memory for claims that this process never ends, for example because it has lost them.
const maxCachedClaims = 4096

// claimCache remembers the claimed records that this process has written, so that their owners need not read them.
type claimCache struct {
	mu      sync.Mutex
	records map[recordID]snapshot
}

// update remembers a record that was just written if it is claimed, and forgets it otherwise.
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

// take returns a record, and forgets it.
func (c *claimCache) take(id recordID) (snapshot, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	claimed, ok := c.records[id]
	delete(c.records, id)
	return claimed, ok
}
