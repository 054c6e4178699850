package idemsql

import (
	"runtime"
	"sync"
	"weak"

	"github.com/idem-go/idem/internal/driverkit/traits"
)

// jobSlotsByPool lets the stores on one pool share their slots, since their handlers compete for the
// same connections. An entry lasts as long as a store uses it.
var (
	jobSlotsByPool   = map[poolIdentity]weak.Pointer[traits.JobSlots]{}
	jobSlotsByPoolMu sync.Mutex
)

func (db *database) sharedJobSlots() *traits.JobSlots {
	id, conns := db.poolIdentity(), db.pool.conns
	jobSlotsByPoolMu.Lock()
	defer jobSlotsByPoolMu.Unlock()
	if slots := jobSlotsByPool[id].Value(); slots != nil {
		return slots
	}

	slots := traits.NewJobSlots(func() traits.PoolUsage { return traits.PoolUsage{Size: conns.Size(), InUse: conns.InUse()} })
	jobSlotsByPool[id] = weak.Make(slots)
	runtime.AddCleanup(slots, dropUnusedJobSlots, id)
	return slots
}

func dropUnusedJobSlots(id poolIdentity) {
	jobSlotsByPoolMu.Lock()
	defer jobSlotsByPoolMu.Unlock()
	if jobSlotsByPool[id].Value() == nil {
		delete(jobSlotsByPool, id)
	}
}
