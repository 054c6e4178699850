package idemsql

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// A storm of retries, or a consumer that is set back, is a series of replays. A read answers a replay in half the time of a
// claim, and without a transaction. So during a series, a call reads before it claims. The read only ever gives a stored
// outcome: whatever else it finds, the claim decides as usual.

// seriesLength is the number of replays in a row after which the store expects another one.
const seriesLength = 8

// series counts the replays in a row, up to about seriesLength.
type series struct{ replays atomic.Int32 }

func (s *series) running() bool { return s.replays.Load() >= seriesLength }

// count is called with the decision of each claim. It writes only if the number changes, because all calls share it.
func (s *series) count(d driver.Decision) {
	switch n := s.replays.Load(); {
	case d != driver.DecisionCompleted && n > 0:
		s.replays.Store(0)
	case d == driver.DecisionCompleted && n < seriesLength:
		s.replays.Add(1)
	}
}

// replayByRead returns the stored outcome of the key, if the series is running and one read finds it. Otherwise the
// decision is 0, and the caller claims the key. The claim has its own tries, so it also follows a read that has failed,
// unless that has used up the time of the call.
func (s *Store) replayByRead(ctx context.Context, of *series, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if !of.running() || s.dirtyReads {
		return driver.ClaimResult{}, nil
	}

	seen, err := executor{Store: s}.read(ctx, row.KeyArgs(p.Key))
	if seen != nil {
		if v, err := row.Judge(seen, p); err == nil && v.Answer.Decision == driver.DecisionCompleted {
			return v.Answer, nil
		}
	}

	of.count(0) // the claim may fail, and would then not end the series
	if errors.Is(err, sqlconn.ErrTooLong) || errors.Is(err, errNoSecond) {
		return driver.ClaimResult{}, err
	}
	return driver.ClaimResult{}, nil
}
