package idemsql

import (
	"runtime"
	"sync"
	"weak"

	"github.com/idem-go/idem/internal/driverkit/traits"
)

// jobSlotsByPool lets the stores on one pool share their slots, since their handlers compete for the
// same connections. An entry lasts as long as a store uses it.
var jobSlotsByPool = struct {
	sync.Mutex

	slots map[poolIdentity]weak.Pointer[traits.JobSlots]
}{slots: map[poolIdentity]weak.Pointer[traits.JobSlots]{}}

func (db *database) sharedJobSlots() *traits.JobSlots {
	id, conns := db.poolIdentity(), db.pool.conns
	jobSlotsByPool.Lock()
	defer jobSlotsByPool.Unlock()
	if slots := jobSlotsByPool.slots[id].Value(); slots != nil {
		return slots
	}

	slots := traits.NewJobSlots(func() traits.PoolUsage { return traits.PoolUsage{Size: conns.Size(), InUse: conns.InUse()} })
	jobSlotsByPool.slots[id] = weak.Make(slots)
	runtime.AddCleanup(slots, dropUnusedJobSlots, id)
	return slots
}

func dropUnusedJobSlots(id poolIdentity) {
	jobSlotsByPool.Lock()
	defer jobSlotsByPool.Unlock()
	if jobSlotsByPool.slots[id].Value() == nil {
		delete(jobSlotsByPool.slots, id)
	}
}
