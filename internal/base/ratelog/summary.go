package ratelog

import (
	"sync"
	"time"
)

// SummaryPeriod is the least time between a [Summary]'s lines about one subject.
const SummaryPeriod = 10 * time.Minute

// Summary lets one line stand for all of a subject's events in a period. It keeps each subject forever, so
// subjects must not contain data. The zero value is ready to use, and it's safe for concurrent use.
type Summary struct {
	mu       sync.Mutex
	subjects map[string]summarized
}

type summarized struct {
	loggedAt time.Time
	omitted  int
}

// Allow reports whether an event may be logged, and if so, how many were left out since the subject's last line.
func (s *Summary) Allow(subject string) (omitted int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, isKnown := s.subjects[subject]
	if isKnown && time.Since(last.loggedAt) < SummaryPeriod {
		last.omitted++
		s.subjects[subject] = last
		return 0, false
	}
	if s.subjects == nil {
		s.subjects = map[string]summarized{}
	}
	s.subjects[subject] = summarized{loggedAt: time.Now()}
	return last.omitted, true
}
