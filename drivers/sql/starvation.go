package idemsql

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// holders counts the ExactlyOnce functions that are running, each of which holds a connection. If they also use the pool,
// they can take all its connections and wait for each other. The store cannot see their statements, so it warns when the
// pool stays full and none of them ends.
type holders struct {
	running atomic.Int64
	ended   atomic.Int64
	watched atomic.Bool // a timer is set
}

func (h *holders) enter(s *Store) {
	h.running.Add(1)
	if s.conns.Remote() && h.watched.CompareAndSwap(false, true) {
		h.lookAfter(s, wait.Silence)
	}
}

func (h *holders) leave() {
	h.ended.Add(1)
	h.running.Add(-1)
}

func (h *holders) lookAfter(s *Store, pause time.Duration) {
	ended := h.ended.Load()
	time.AfterFunc(pause, func() {
		next := wait.Silence
		running, size := h.running.Load(), s.stats().MaxOpenConnections
		if h.ended.Load() == ended && 2*running > int64(size) && s.conns.Exhausted() {
			s.log.Logger().Warn("idemsql: all connections of the pool are in use, and no ExactlyOnce function has ended for a while. "+
				"If these functions use the pool beside their transactions, they wait for each other: "+
				"let them use their transactions for all statements, also for reads. Otherwise they wait for a lock or a silent server",
				slog.Int64("functions", running), slog.Int("connections", size), slog.Duration("for", pause))
			next = wait.Longest
		}

		h.watched.Store(false)
		if h.running.Load() > 0 && h.watched.CompareAndSwap(false, true) {
			h.lookAfter(s, next)
		}
	})
}
