package idemkv

import (
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem/internal/driverkit/record"
)

const maxSpareEntries = 256

// spareEntries recycles the unfinished index's entries after their calls end. The next resumable
// call overwrites one with its own record's ID, which takes one request instead of a deletion and a
// creation. A cleaner deletes an entry only if its revision is unchanged, so it can't delete one
// that was reused.
//
// An entry that isn't reused is cleaned up when it's due. The number of spare entries depends on
// how many calls run concurrently, not on how many ended.
type spareEntries struct {
	mu      sync.Mutex
	entries []indexEntry // oldest first
}

func (s *spareEntries) add(e indexEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.entries) == maxSpareEntries {
		s.entries = slices.Delete(s.entries, 0, 1)
	}
	s.entries = append(s.entries, e)
}

// take removes and returns an entry whose key has the prefix and whose due time is between earliest
// and latest.
func (s *spareEntries) take(prefix string, earliest, latest record.Time) (indexEntry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for i, e := range slices.Backward(s.entries) {
		if due := entryDueTime(e.key); strings.HasPrefix(e.key, prefix) && earliest <= due && due <= latest {
			s.entries = slices.Delete(s.entries, i, i+1)
			return e, true
		}
	}
	return indexEntry{}, false
}
