package explore_test

import (
	"context"
	"errors"
	"sync"

	"github.com/idem-go/idem/driver"
)

// watchedStore notes the faults that a store has by itself, as when a stalled server aborts a transaction.
// idem then repeats the request, so Explore finds more points than it would on the default store.
type watchedStore struct {
	driver.Driver

	mu     sync.Mutex
	faults error
}

func (s *watchedStore) Unwrap() driver.Driver { return s.Driver }

func (s *watchedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := s.Driver.Claim(ctx, p)
	s.note(ctx, err)
	return res, err
}

func (s *watchedStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	res, err := s.Driver.Complete(ctx, p)
	s.note(ctx, err)
	return res, err
}

func (s *watchedStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	res, err := s.Driver.Release(ctx, p)
	s.note(ctx, err)
	return res, err
}

func (s *watchedStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	transactor, ok := driver.As[driver.Transactor](s.Driver)
	if !ok {
		return driver.TransactResult{}, errors.ErrUnsupported
	}
	var failure error
	res, err := transactor.Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (outcome driver.CompleteParams, _ error) {
		outcome, failure = fn(ctx, claim)
		return outcome, failure
	})
	if failure == nil {
		s.note(ctx, err)
	}
	return res, err
}

// note ignores the errors that Explore causes, by pausing a process or by canceling its call.
func (s *watchedStore) note(ctx context.Context, err error) {
	if errors.Is(err, driver.ErrLost) || errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = errors.Join(s.faults, err)
}

func (s *watchedStore) ownFaults() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults
}
