package idemtest

import (
	"fmt"
	"slices"
	"time"
)

// A statement can wait for a lock whose holder is waiting for that statement. No database detects
// such a deadlock, because half of it is in the application, so this file ends it after a while.

const (
	// ownTxTimeout is how long a statement may take while its process has a transaction open on
	// another connection.
	ownTxTimeout = 10 * time.Second
	// duplicateTimeout is how long a duplicate's statement may take. It can be shorter, because
	// giving up doesn't fail the test.
	duplicateTimeout = 3 * time.Second
)

// watchForDeadlock starts a timer for a statement that's about to be sent, if it could wait
// forever.
func (s *session) watchForDeadlock(st statement) {
	p := s.process
	w := p.world
	w.mu.Lock()
	defer w.mu.Unlock()

	inOtherTx := slices.ContainsFunc(p.sql.sessions, func(other *session) bool { return other != s && other.inTx() })
	inIdemsTx := p.openTransactions > 0 && s.tx == nil
	switch {
	case p.handlesDuplicate:
		// The suspended process may hold an advisory lock. A real duplicate would wait for it too,
		// until its client gave up.
		s.endProcessAfter(duplicateTimeout, func() {
			w.update(func() { p.logf("gives up while %s waits for the suspended process", st.Name) })
		})
	case inOtherTx || inIdemsTx:
		s.endProcessAfter(ownTxTimeout, func() {
			w.addProblem(problem{
				fmt.Sprintf("%s waited %v while the call had a transaction open on another connection", st.Name, ownTxTimeout),
				"Send the statement in that transaction, because it holds the lock or the pool's last connection.",
			})
		})
	}
}

// endProcessAfter calls report and ends the process, unless the timer is stopped first. The caller
// must hold world.mu.
func (s *session) endProcessAfter(timeout time.Duration, report func()) {
	s.stopDeadlockTimer()
	s.deadlockTimer = time.AfterFunc(timeout, func() {
		select {
		case <-s.process.died:
		default:
			report()
			s.process.markDead()
		}
	})
}

// stopDeadlockTimer requires the caller to hold world.mu.
func (s *session) stopDeadlockTimer() {
	if s.deadlockTimer != nil {
		s.deadlockTimer.Stop()
	}
}
