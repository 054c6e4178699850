package idemsql

import (
	"sync"
	"sync/atomic"
	"time"
)

// An index keeps the entries of deleted rows for as long as an older transaction is open, such as that of a backup. A sweep that
// began with the earliest entry would read all of them again. So a sweep begins where the last one ended. Now and then a full scan
// starts at the earliest entry, and finds the rows that were locked or not yet committed when earlier sweeps passed them.

const (
	sweepsPerFullScan = 64
	fullScanInterval  = time.Minute // the longest time between full scans, for a store with few calls

	// pauseAfterSlowSweep is how long no sweep begins after a sweep has reached its time limit. The statement of the slow sweep may
	// still be holding its connection.
	pauseAfterSlowSweep = time.Minute
)

// sweepCursor says where a sweep begins, in µs by the database's clock. It leaves out the rows that were due earlier.
type sweepCursor struct{ records, stepLinks, eraseTasks int64 }

// sweepState coordinates the sweeps of a store on a server. It may be used concurrently.
type sweepState struct {
	runningInBackground atomic.Bool // the sweep of a joined transaction runs in the background

	mu             sync.Mutex
	running        int // how many sweeps hold a connection
	pausedUntil    time.Time
	cursor         sweepCursor
	sinceFullScan  int       // how many sweeps have begun at the cursor since the last full scan
	nextFullScanAt time.Time // the latest time for the next full scan
}

func (s *sweepState) paused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.pausedUntil)
}

// pause is called when a sweep has reached its time limit. It reports whether a new pause has begun.
func (s *sweepState) pause() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	isNew := !now.Before(s.pausedUntil)
	s.pausedUntil = now.Add(pauseAfterSlowSweep)
	s.nextFullScanAt = s.pausedUntil.Add(fullScanInterval) // the full scan may be what is slow
	return isNew
}

// tryBegin reports whether a sweep may keep the connection that it has got from a pool of the given size; 0 is no limit. If so,
// the caller calls end. Sweeps get at most half of a pool, because many can begin before the first one turns out to be slow.
func (s *sweepState) tryBegin(poolSize int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.pausedUntil) || poolSize > 0 && s.running >= max(poolSize/2, 1) {
		return false
	}
	s.running++
	return true
}

func (s *sweepState) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
}

// nextCursor returns where the next sweep begins. The zero cursor means a full scan.
func (s *sweepState) nextCursor() sweepCursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.sinceFullScan++
	if s.sinceFullScan < sweepsPerFullScan && now.Before(s.nextFullScanAt) {
		return s.cursor
	}
	s.sinceFullScan = 0
	s.nextFullScanAt = now.Add(fullScanInterval)
	return sweepCursor{}
}

// advance moves the cursor to next after a sweep that began at from. It leaves the cursor alone if an overlapping full scan has
// moved it.
func (s *sweepState) advance(from, next sweepCursor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from == (sweepCursor{}) || from == s.cursor {
		s.cursor = next
	}
}
