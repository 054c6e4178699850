package programs

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
)

// stall is the longest time that the machine or the store can be unresponsive without putting a
// lease at risk.
const stall = lease / 4

// watch records when the machine or the store did not respond for a while. It returns when ctx
// ends. A check that fails during such a stall need not be a bug in idem: leases expire when nobody
// can renew them.
func (s *store) watch(ctx context.Context) {
	inspector, _ := driver.As[driver.Inspector](s.drivers[0])
	s.lastReplyNanos.Store(time.Now().UnixNano())
	for ctx.Err() == nil {
		time.Sleep(stall / 10)
		_, _ = inspector.Inspect(ctx, driver.InspectParams{Key: driver.Key{Scope: "programs", ID: "watch"}})
		now := time.Now()
		if s.isStalledAt(now) {
			s.lastStallEndNanos.Store(now.UnixNano())
		}
		s.lastReplyNanos.Store(now.UnixNano())
	}
}

func (s *store) isStalledAt(now time.Time) bool {
	return now.Sub(time.Unix(0, s.lastReplyNanos.Load())) > stall
}

// stalledSince reports whether the machine or the store has stopped responding at any point since
// the given time.
func (s *store) stalledSince(then time.Time) bool {
	return s.isStalledAt(time.Now()) || s.lastStallEndNanos.Load() > then.UnixNano()
}
