package idemkv

import (
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem/internal/record"
)

// maxSpareEntries limits the length of [spareEntries].
const maxSpareEntries = 256

// spareEntries holds entries of the index of unfinished keys whose calls have ended. The next resumable call overwrites one of
// these entries with the ID of its own record. That one request takes the place of two, a deletion and a creation. A cleaner
// deletes an entry only if its revision is unchanged, so it cannot delete an entry that was reused.
//
// An entry that is not reused is cleaned up when it is due. The number of spare entries depends on how many calls run at the same
// time, and not on how many have ended.
type spareEntries struct {
	mu      sync.Mutex
	entries []indexEntry // the oldest first
}

func (s *spareEntries) add(e indexEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.entries) == maxSpareEntries {
		s.entries = slices.Delete(s.entries, 0, 1)
	}
	s.entries = append(s.entries, e)
}

// take returns an entry whose key has the prefix, and that is due between the two times.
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
