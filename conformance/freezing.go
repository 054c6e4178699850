package conformance

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
)

// wantOneCommitAfterFreeze stalls a transaction until its lease expires, as if its process were
// frozen, and sends a duplicate through the peer. The driver may refuse the duplicate or let it
// take over, so either transaction may fail, but only one may commit.
func (s *suite) wantOneCommitAfterFreeze(peer driver.Driver) {
	id := newID()
	frozen := exactlyOnceClaim(id)
	if s.h.Advance == nil {
		frozen.Lease = s.shortDuration()
	}
	effectFunc := func(p driver.ClaimParams) driver.TransactFunc {
		return func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
			return lastingCompleteParams(p), s.h.Effect(ctx, id)
		}
	}

	s.whileFrozen(frozen, effectFunc(frozen), func() {
		ctx, cancel := context.WithTimeout(s.ctx, s.hangTimeout())
		defer cancel()
		duplicate := exactlyOnceClaim(id)
		_, _ = s.transactOn(peer, ctx, duplicate, effectFunc(duplicate))
	})

	last := exactlyOnceClaim(id)
	s.transactUntilFinal(s.d, last, effectFunc(last))
	if n, err := s.h.Effects(s.ctx, id); n != 1 || err != nil {
		s.Errorf("after a transaction outlasted its lease and a duplicate was sent, Effects returned %d, %v; want 1", n, err)
	}
}

// whileFrozen runs fn in a transaction and delays the commit until p's lease expires and f returns.
// It ignores the transaction's result.
func (s *suite) whileFrozen(p driver.ClaimParams, fn driver.TransactFunc, f func()) {
	entered, ended := make(chan struct{}), make(chan struct{})
	thawed, thaw := context.WithTimeout(s.ctx, 4*s.hangTimeout()) // only times out if f waits for this transaction
	var transaction sync.WaitGroup
	defer transaction.Wait()
	defer thaw()

	transaction.Go(func() {
		defer close(ended)
		defer s.recoverPanic()
		enter := sync.OnceFunc(func() { close(entered) })
		_, _ = s.transactOn(s.d, s.ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			done, err := fn(ctx, c)
			enter()
			<-thawed.Done()
			return done, err
		})
	})
	select {
	case <-entered:
	case <-ended:
		s.Fatal("the first transaction did not call fn")
	}

	// An Advance that rewrites the stored times waits for the transaction's locks, so the
	// transaction must not wait for it in turn.
	giveUp := time.AfterFunc(s.shortDuration()+nonBlockingCallLimit, thaw)
	s.waitForExpiry(p.Lease)
	giveUp.Stop()
	f()
}
