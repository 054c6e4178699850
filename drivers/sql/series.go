package idemsql

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/failure"
)

// A storm of retries, or a consumer that is set back, is a series of replays. A read answers a replay in half the time of a
// claim, and without a transaction. So during a series, a call reads before it claims. The read only ever gives a stored
// outcome: whatever else it finds, the series ends, and the claim decides as usual. stmt.Replay says when it finds nothing.

// replayStreakThreshold is the number of replays in a row after which the store expects another one.
const replayStreakThreshold = 8

// replayStreak counts the replays in a row, up to about replayStreakThreshold.
type replayStreak struct{ replays atomic.Int32 }

func (s *replayStreak) isActive() bool { return s.replays.Load() >= replayStreakThreshold }

func (s *replayStreak) reset() { s.replays.Store(0) }

// record is called with the decision of each claim. It writes only if the number changes, because all calls share it.
func (s *replayStreak) record(d driver.Decision) {
	switch n := s.replays.Load(); {
	case d != driver.DecisionCompleted && n > 0:
		s.reset()
	case d == driver.DecisionCompleted && n < replayStreakThreshold:
		s.replays.Add(1)
	}
}

// expectsReplay reports whether a read can stand in for a claim. A node of a cluster would have to catch up first.
func (s *Store) expectsReplay(streak *replayStreak) bool {
	return streak.isActive() && s.clusterSyncSetting == nil && s.statements[stmt.Replay].SQL != ""
}

// tryReplayOutsideTx returns the stored outcome of the key, if a series is running. Otherwise the decision is 0. With a full pool it
// does not read, because a new key would then wait in line twice.
func (s executor) tryReplayOutsideTx(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if !s.expectsReplay(&s.leaseReplayStreak) || s.choosePool(ctx).conns.Exhausted() {
		return driver.ClaimResult{}, nil
	}
	return s.readStoredOutcome(ctx, &s.leaseReplayStreak, p)
}

// tryReplayBeforeBegin is tryReplayOutsideTx for a transaction, on its connection. A hook that reads contexts may choose the table of
// a tenant at BEGIN, which the read would miss.
func (o *ownedTx) tryReplayBeforeBegin(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if !o.expectsReplay(&o.txReplayStreak) || !o.tenancy.Fixed() || !o.conn.Connected() {
		return driver.ClaimResult{}, nil
	}
	return o.executor().readStoredOutcome(ctx, &o.txReplayStreak, p)
}

// updateReplayStreak adds the claim of a transaction to the series, if a read would have seen the same rows. It may not if a
// hook at BEGIN sets a search_path, or something that row-level security looks at.
func (o *ownedTx) updateReplayStreak(d driver.Decision) {
	home := o.schemaStore.Load()
	if o.dialect.SearchPath != nil && (home == nil || home.schema != string(o.claimSite.schema) || o.claimSite.hasRowSecurity) {
		o.txReplayStreak.reset()
		return
	}
	o.txReplayStreak.record(d)
}

// readStoredOutcome reads the record, and returns its outcome. If there is none, the series ends, and the decision is 0. It returns only
// those errors that the claim would meet too. A missing privilege is none, because a hook may grant it at BEGIN.
func (s executor) readStoredOutcome(ctx context.Context, streak *replayStreak, p *driver.ClaimParams) (driver.ClaimResult, error) {
	seen := &row.Record{Unit: s.dialect.Unit}
	found, err := s.queryRow(ctx, stmt.Replay, row.KeyArgs(p.Key), seen.Columns()...)
	if found {
		if v, err := row.Judge(seen, p); err == nil && v.Answer.Decision == driver.DecisionCompleted {
			return v.Answer, nil
		}
	}

	streak.reset()
	if err != nil && (failure.Classify(err) == driver.KindInfrastructure || errors.Is(err, driver.ErrBusy)) {
		return driver.ClaimResult{}, err
	}
	return driver.ClaimResult{}, nil
}
