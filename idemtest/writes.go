package idemtest

import (
	"slices"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

// sqlHistory is what all the processes in a schedule did through their watched pools. world.mu
// guards it.
type sqlHistory struct {
	watched        bool         // a process opened a watched pool, which turns on the checks in checksql.go
	joinsOtherPool *atomic.Bool // the store's flag, if [Process.DB] set it

	writes      []*sqlWrite
	failure     injectedFailure // the last statement that a fault made fail
	realFailure string          // the name of the last statement that the database itself refused

	effectsAfterCommit []string // the effects that happened after an enlisted transaction committed
	anyWriteIgnored    bool     // see [IgnoreWrites]

	enlistCalled        bool
	enlistSeen          bool // Enlist's statement went through a watched pool
	enlistedTxCommitted bool // according to the store or a watched pool, because either one can miss a commit
	enlistedAfterCommit bool // a retry loop called Enlist again after it missed the reply to its commit
	commitLookupFailed  bool // a retry gave up waiting for an enlisted transaction to end
	committedPastError  bool // an enlisted transaction committed although one of its statements failed
}

// sqlWrite is a statement of the application that changed rows.
type sqlWrite struct {
	name      string
	inJob     bool
	inTx      bool
	committed bool
	enlisted  bool // it was committed by an enlisted transaction
}

func (h *sqlHistory) commit(tx *ownTx) {
	for _, write := range tx.writes {
		write.committed, write.enlisted = true, tx.enlisted
	}
	h.enlistedTxCommitted = h.enlistedTxCommitted || tx.enlisted
	h.committedPastError = h.committedPastError || tx.enlisted && tx.hadFailure
}

// writeNames returns the name of each write in order, without repeats. It includes writes that were
// rolled back.
func (h *sqlHistory) writeNames() (names []string) {
	for _, write := range h.writes {
		if !slices.Contains(names, write.name) {
			names = append(names, write.name)
		}
	}
	return names
}

// writeCounts says how often the writes with one name were committed.
type writeCounts struct {
	total    int
	enlisted int
	inJob    int
	inTx     int
}

func (h *sqlHistory) countCommitted(name string) (n writeCounts) {
	for _, write := range h.writes {
		if write.name != name || !write.committed {
			continue
		}
		n.total++
		if write.enlisted {
			n.enlisted++
		}
		if write.inJob {
			n.inJob++
		}
		if write.inTx {
			n.inTx++
		}
	}
	return n
}

// ownTx is a transaction that the application began on a watched pool.
type ownTx struct {
	writes     []*sqlWrite
	enlisted   bool
	key        driver.Key // the one that it's enlisted for
	hadFailure bool
	savepoints map[string]savepoint
	rolledBack <-chan struct{} // closed when the client rolls back by itself; nil if it never will
}

// savepoint is the state that a transaction can return to.
type savepoint struct {
	writes   int
	enlisted bool
}

func (tx *ownTx) save(name string) {
	tx.savepoints[name] = savepoint{writes: len(tx.writes), enlisted: tx.enlisted}
}

func (tx *ownTx) rollBackTo(name string) {
	if saved, ok := tx.savepoints[name]; ok {
		tx.writes, tx.enlisted = tx.writes[:min(saved.writes, len(tx.writes))], saved.enlisted
	}
}

func (tx *ownTx) isRollingBack() bool {
	select {
	case <-tx.rolledBack:
		return true
	default:
		return false
	}
}
