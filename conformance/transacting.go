package conformance

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

// nonBlockingCallLimit is the time limit for a call that must not wait for a lock. Even a slow
// server responds sooner, and every database's default lock timeout is longer.
const nonBlockingCallLimit = 2 * time.Second

// wantNoLockWait checks that call does not wait for a lock. It tries several times, because a call
// can also be slow on a busy machine.
func (s *suite) wantNoLockWait(what string, call func()) {
	var took time.Duration
	for range 5 {
		sent := time.Now()
		call()
		if took = time.Since(sent); took <= nonBlockingCallLimit {
			return
		}
	}
	s.Errorf("%s took %v; it must not wait for a lock", what, took)
}

// hangTimeout returns the time limit for a call that could block forever. In a synctest bubble, a
// short limit is enough.
func (s *suite) hangTimeout() time.Duration {
	if s.h.Bubble {
		return 2 * nonBlockingCallLimit
	}
	return longDuration
}

// exactlyOnceClaim returns an ExactlyOnce claim with a new token.
func exactlyOnceClaim(id string) driver.ClaimParams {
	p := atLeastOnceClaim(longDuration)
	p.Key = key(id)
	p.Guarantee = driver.ExactlyOnce
	return p
}

func (s *suite) transactOn(d driver.Driver, ctx context.Context, p driver.ClaimParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	tx, ok := driver.As[driver.Transactor](d)
	if !ok {
		s.Fatal("the driver does not implement driver.Transactor")
	}
	return tx.Transact(contextWithHandle(ctx, d), driver.TransactParams{Claim: p}, fn)
}

// transact calls Transact, and fails the case if it returns an error.
func (s *suite) transact(p driver.ClaimParams, fn driver.TransactFunc) driver.TransactResult {
	res, err := s.transactOn(s.d, s.ctx, p, fn)
	if err != nil {
		s.Fatalf("Transact returned %v", err)
	}
	return res
}

// effectFunc returns a TransactFunc that writes the effect with this id, and returns an outcome for
// p.
func (s *suite) effectFunc(p driver.ClaimParams, id string) driver.TransactFunc {
	return func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		return completeParams(p), s.h.Effect(ctx, id)
	}
}

// failIfCalled is a TransactFunc that fails the case if it is called.
func (s *suite) failIfCalled(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
	s.Errorf("Transact called fn unexpectedly")
	return driver.CompleteParams{}, errors.New("fn was called")
}

// wantEffects checks that there are n committed effects.
func (s *suite) wantEffects(id string, n int) {
	got, err := s.h.Effects(s.ctx, id)
	if err != nil {
		s.Fatalf("Effects returned %v", err)
	}
	if got != n {
		s.Errorf("%d effects of %q were committed, want %d", got, id, n)
	}
}

// wantCommit checks that another transaction for the key runs and commits.
func (s *suite) wantCommit(p driver.ClaimParams, id string) driver.ClaimResult {
	p = withNewToken(p)
	res := s.transact(p, s.effectFunc(p, id))
	if res.Claim.Decision != driver.DecisionClaimed {
		s.Errorf("the next transaction returned %v, want Claimed", res.Claim.Decision)
	}
	s.wantEffects(id, 1)
	return res.Claim
}

// whileTransactionOpen begins a transaction for the key in another goroutine, and calls f while
// that transaction is open. The transaction commits after f returns.
func (s *suite) whileTransactionOpen(p driver.ClaimParams, id string, f func()) {
	entered, leave, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer s.recoverPanic()
		_, err := s.transactOn(s.d, s.ctx, p, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
			err := s.h.Effect(ctx, id)
			close(entered)
			select {
			case <-leave:
			case <-time.After(4 * s.hangTimeout()): // only happens if f waits for this transaction
			}
			return completeParams(p), err
		})
		if err != nil {
			s.Errorf("the transaction that holds the key returned %v", err)
		}
	}()
	defer func() { <-ended }()
	defer close(leave)
	select {
	case <-entered:
		f()
	case <-ended:
		s.Fatal("the first transaction did not call fn")
	}
}

// isTransient reports whether a transaction may succeed if it's retried.
func isTransient(err error) bool {
	return errors.Is(err, driver.ErrBusy) || errors.Is(err, driver.ErrConflict) || errors.Is(err, driver.ErrUnknown)
}

// transactUntilFinal retries the transaction while the key is in flight or the error is transient.
func (s *suite) transactUntilFinal(d driver.Driver, p driver.ClaimParams, fn driver.TransactFunc) driver.TransactResult {
	for began := time.Now(); ; {
		res, err := s.transactOn(d, s.ctx, p, fn)
		switch {
		case time.Since(began) > longDuration:
			s.Fatalf("Transact still has no final result after %v; it last returned %v, %v", longDuration, res.Claim.Decision, err)
		case err != nil && !isTransient(err):
			s.Fatalf("Transact returned %v", err)
		case err == nil && res.Claim.Decision != driver.DecisionInFlight:
			return res
		}
		time.Sleep(2 * time.Millisecond) // as a waiting call does
	}
}
