package idemtest

import (
	"slices"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// processSQL is what one process did through its watched pools, which come from [Process.DB] or
// package idempgxtest. world.mu guards it.
type processSQL struct {
	pools    []sqlsim.Pool
	sessions []*session

	sent        []sentStatement // the statements that were fault points
	takenPoints map[string]bool // see [Process.nameStatementPoint]
	failure     injectedFailure // the last statement that a fault made fail
	enlistedTxs int
}

// sqlHolder keeps the embedded field unexported.
type sqlHolder = sqlsim.Holder

// sqlSimulator connects a process to SQL clients as their [sqlsim.Simulator].
type sqlSimulator struct{ process *Process }

// Watch implements [sqlsim.Simulator].
func (s sqlSimulator) Watch(pool sqlsim.Pool) {
	p := s.process
	p.world.update(func() {
		p.world.sql.watched = true
		p.sql.pools = append(p.sql.pools, pool)
	})
}

// Connect implements [sqlsim.Simulator].
func (s sqlSimulator) Connect() sqlsim.Session {
	p := s.process
	opened := &session{process: p}
	p.world.update(func() { p.sql.sessions = append(p.sql.sessions, opened) })
	return opened
}

// closePools ends a dead process's connections. That must happen before any other process
// continues, because it could wait for their locks, or find the pool in a package variable.
func (p *Process) closePools() {
	var pools []sqlsim.Pool
	p.world.update(func() { pools, p.sql.pools = p.sql.pools, nil })
	for _, pool := range pools {
		pool.Close()
	}
}

// endedWhileCommitting reports whether the process ended before it learned if some writes were
// committed. That happens if another goroutine crashes it, or if it's a duplicate that gives up on
// a slow database. The caller must hold world.mu.
func (p *Process) endedWhileCommitting() bool {
	return slices.ContainsFunc(p.sql.sessions, func(s *session) bool { return s.committing })
}

// hasOwnTx reports whether the process has a transaction open on a watched pool. The caller must
// hold world.mu.
func (p *Process) hasOwnTx() bool { return slices.ContainsFunc(p.sql.sessions, (*session).inTx) }
