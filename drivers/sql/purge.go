package idemsql

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
)

const (
	sweepTime = time.Second           // how long a sweep may take
	sweepWait = 50 * time.Millisecond // the same on SQLite, where a sweep waits for other processes
)

// Purge implements [driver.Purger]. It finds records, steps and expired outcomes by an index, and leaves out records that
// other calls are changing. Other writers may have to wait for it, so choose a small Limit: deleting 1,000 records takes about 10 ms.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	if p.Limit <= 0 {
		return driver.PurgeResult{}, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	if err := s.refuseNested(ctx); err != nil {
		return driver.PurgeResult{}, err
	}
	var res driver.PurgeResult
	err := s.writing(ctx, newRetryBudget(), func() error {
		purged, err := executor{Store: s}.purge(ctx, p.Limit-res.Purged)
		res.Purged += purged
		if err != nil {
			return err
		}
		erased, err := executor{Store: s}.eraseOutcomes(ctx, p.Limit-res.Erased)
		res.Erased += erased
		return err
	})
	if err != nil {
		return driver.PurgeResult{}, s.failed("purge", err)
	}
	return res, nil
}

// purge deletes up to limit records. Steps come last, because their keys have to be deleted first.
func (s executor) purge(ctx context.Context, limit int) (int, error) {
	n, err := s.purgeRecords(ctx, limit)
	if err != nil {
		return 0, err
	}
	steps, err := s.purgeSteps(ctx, limit-n)
	return n + steps, err
}

// sweepOnce deletes twice as many expired records as claims add between two sweeps, and erases as many outcomes.
func (s executor) sweepOnce(ctx context.Context) error {
	if _, err := s.purge(ctx, 2*s.config.sweep); err != nil {
		return err
	}
	_, err := s.eraseOutcomes(ctx, 2*s.config.sweep)
	return err
}

func (s executor) purgeRecords(ctx context.Context, limit int) (int, error) {
	res, err := s.exec(ctx, stmt.Purge, &row.Args{param.Limit: int64(limit)})
	if err != nil {
		return 0, err
	}
	n, err := res.RowsAffected()
	return int(n), err
}

// sweepIsDue returns true with probability 1/n, where n is set by [WithSweep].
func (s *Store) sweepIsDue() bool {
	return s.config.sweep > 0 && rand.IntN(s.config.sweep) == 0 //nolint:gosec // nobody gains by knowing when
}

// sweep is called after a granted claim, and sometimes deletes expired records.
func (s *Store) sweep(ctx context.Context) {
	if s.sweepIsDue() {
		s.sweepNow(ctx)
	}
}

// sweepNow sweeps for a limited time. It ignores errors, so that they have no effect on the claim.
func (s *Store) sweepNow(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sweepTime)
	defer cancel()
	if s.lockWriter(ctx) != nil {
		return
	}
	defer s.unlockWriter()

	if s.dialect.SingleWriter {
		ctx, cancel = context.WithTimeout(ctx, sweepWait)
		defer cancel()
	}
	_ = executor{Store: s}.sweepOnce(ctx)
}

// sweepJoined is sweep for a claim in a joined transaction. That transaction must not fail or hold locks because of a
// sweep, and its connection may be the only one of the pool. So the sweep runs in the background, for at most sweepTime.
//
// With a single writer, the transaction has the only lock already, and other connections may never get their turn. The
// sweep is then a part of the transaction, and its error is returned, because it may have caused a rollback.
func (s executor) sweepJoined(ctx context.Context) error {
	switch {
	case !s.sweepIsDue():
	case s.dialect.SingleWriter:
		return s.sweepOnce(context.WithoutCancel(ctx))
	case s.sweeping.CompareAndSwap(false, true):
		go func() { //nolint:contextcheck,gosec // ctx carries the transaction
			defer s.sweeping.Store(false)
			s.sweepNow(context.Background())
		}()
	}
	return nil
}
