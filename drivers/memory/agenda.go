package idemmemory

import (
	"cmp"
	"container/heap"
	"time"

	"github.com/idem-go/idem/internal/driverkit/record"
)

// agenda is a heap of one scope's entries, with the earliest ResumeAt at the root.
type agenda struct {
	byResumeAt []*entry
	heapIndex  map[*entry]int // each entry's index in byResumeAt; a field of entry would put entry in a larger size class
}

func newAgenda() *agenda { return &agenda{heapIndex: make(map[*entry]int)} }

// addPending adds an entry to its scope's agenda, if it has a ResumeAt.
func (s *Store) addPending(e *entry) {
	if e.ResumeAt == 0 {
		return
	}
	if s.pending[e.scope] == nil {
		s.pending[e.scope] = newAgenda()
	}
	heap.Push(s.pending[e.scope], e)
}

// dropPending undoes addPending. Call it before changing the entry's ResumeAt.
func (s *Store) dropPending(e *entry) {
	if e.ResumeAt == 0 {
		return
	}
	a := s.pending[e.scope]
	heap.Remove(a, a.heapIndex[e])
	if a.Len() == 0 {
		delete(s.pending, e.scope)
	}
}

// earliestFirst yields the entries in ResumeAt order. It visits only the entries that it yields and
// their children in the heap.
func (a *agenda) earliestFirst(yield func(*entry) bool) {
	next := newAgenda()
	heap.Push(next, a.byResumeAt[0])
	for next.Len() > 0 {
		e := next.byResumeAt[0]
		if !yield(e) {
			return
		}

		heap.Pop(next)
		first := 2*a.heapIndex[e] + 1
		for child := first; child < min(first+2, a.Len()); child++ {
			heap.Push(next, a.byResumeAt[child])
		}
	}
}

// countPending returns the number of pending entries and the oldest one's age.
func (a *agenda) countPending(c record.Clock) (total int, oldest time.Duration) {
	for _, e := range a.byResumeAt {
		if e.Pending(c) {
			total++
			oldest = max(oldest, c.Age(e.Generation))
		}
	}
	return total, oldest
}

// Len implements [heap.Interface].
func (a *agenda) Len() int { return len(a.byResumeAt) }

// Less implements [heap.Interface].
func (a *agenda) Less(i, j int) bool {
	x, y := a.byResumeAt[i], a.byResumeAt[j]
	return cmp.Or(cmp.Compare(x.ResumeAt, y.ResumeAt), cmp.Compare(x.id, y.id)) < 0
}

// Swap implements [heap.Interface].
func (a *agenda) Swap(i, j int) {
	a.byResumeAt[i], a.byResumeAt[j] = a.byResumeAt[j], a.byResumeAt[i]
	a.heapIndex[a.byResumeAt[i]] = i
	a.heapIndex[a.byResumeAt[j]] = j
}

// Push implements [heap.Interface].
func (a *agenda) Push(x any) {
	e := x.(*entry) //nolint:forcetypeassert // nothing else is pushed
	a.heapIndex[e] = len(a.byResumeAt)
	a.byResumeAt = append(a.byResumeAt, e)
}

// Pop implements [heap.Interface].
func (a *agenda) Pop() any {
	last := len(a.byResumeAt) - 1
	e := a.byResumeAt[last]
	a.byResumeAt[last] = nil
	a.byResumeAt = a.byResumeAt[:last]
	delete(a.heapIndex, e)
	return e
}
