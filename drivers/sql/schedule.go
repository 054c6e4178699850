package idemsql

import (
	"context"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

var _ driver.Scheduler = (*Store)(nil)

const errOtherTransaction = misuse("idemsql: the transaction of the context was not begun on the pool of this store: " +
	"give Later an operation on the store of the ExactlyOnce operation")

const errTransactionOver = misuse("idemsql: the transaction of the context has ended: " +
	"call the function of Later before the ExactlyOnce function returns")

// Schedule implements [driver.Scheduler]. For a new key, it takes one statement. On MySQL and MariaDB, it changes what
// LAST_INSERT_ID() returns in the transaction.
func (s *Store) Schedule(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ClaimResult{}, err
	}
	t := s.joinable(ctx)
	if t == nil {
		return driver.ClaimResult{}, errOtherTransaction
	}
	if t.ended.Load() {
		return driver.ClaimResult{}, errTransactionOver
	}
	if err := t.enter(ctx); err != nil {
		return driver.ClaimResult{}, s.failed("schedule", err)
	}
	defer t.leave()
	t.scheduled.Add(1)

	in, err := s.inside(t).beforePathChanged(ctx, t)
	if err != nil {
		return driver.ClaimResult{}, s.failed("schedule", s.conflict(err))
	}
	res, err := in.schedule(ctx, &p, t.guarded)
	if err != nil {
		return driver.ClaimResult{}, s.failed("schedule", s.conflict(err))
	}
	return res, nil
}

// schedule stores the call in the transaction of the session. guarded is explained at [transaction].
func (s session) schedule(ctx context.Context, p *driver.ClaimParams, guarded bool) (driver.ClaimResult, error) {
	a := s.lockingArgs(p)
	if !s.dialect.lockEndsWithTx && !guarded {
		a[pLock] = nil // nobody would release the lock
	}
	now, _, err := s.write(ctx, stSchedule, a)
	if err != nil || now != recordExists {
		return driver.ClaimResult{Decision: driver.DecisionClaimed}, err
	}

	res, err := s.claim(ctx, p, a, nil)
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}
	return res, s.releaseInput(ctx, ownerArgs(p.Key, p.Token), rules.Scheduling(p))
}
