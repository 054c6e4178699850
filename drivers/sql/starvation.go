package idemsql

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// starvationWatch counts the ExactlyOnce functions that are running, each of which holds a connection. If they also use the pool,
// they can take all its connections and wait for each other. The store cannot see their statements, so it warns when the
// pool stays full and none of them ends.
type starvationWatch struct {
	running  atomic.Int64
	ended    atomic.Int64
	timerSet atomic.Bool // a timer is set
}

func (w *starvationWatch) functionStarted(s *Store) {
	w.running.Add(1)
	if s.conns.Remote() && w.timerSet.CompareAndSwap(false, true) {
		w.scheduleCheck(s, wait.Silence)
	}
}

func (w *starvationWatch) functionEnded() {
	w.ended.Add(1)
	w.running.Add(-1)
}

func (w *starvationWatch) scheduleCheck(s *Store, pause time.Duration) {
	ended := w.ended.Load()
	time.AfterFunc(pause, func() {
		next := wait.Silence
		running, size := w.running.Load(), s.poolStats().MaxOpenConnections
		if w.ended.Load() == ended && 2*running > int64(size) && s.conns.Exhausted() {
			s.log.Logger().Warn("idemsql: all connections of the pool are in use, and no ExactlyOnce function has ended for a while. "+
				"If these functions use the pool beside their transactions, they wait for each other: "+
				"let them use their transactions for all statements, also for reads. Otherwise they wait for a lock or a silent server",
				slog.Int64("functions", running), slog.Int("connections", size), slog.Duration("for", pause))
			next = wait.Longest
		}

		w.timerSet.Store(false)
		if w.running.Load() > 0 && w.timerSet.CompareAndSwap(false, true) {
			w.scheduleCheck(s, next)
		}
	})
}
