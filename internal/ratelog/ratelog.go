// Package ratelog bounds the rate of log lines, and says how many it has left out.
package ratelog

import (
	"sync"
	"time"
)

// A [Limit] allows Lines lines in each Period.
const (
	Lines  = 100
	Period = 10 * time.Second
)

// Limit decides which lines are logged. The zero value is ready for use, and it may be used concurrently.
type Limit struct {
	mu       sync.Mutex
	end      time.Time // of the current period
	lines    int
	subjects map[string]bool
	omitted  int // lines that have not been summed up yet
}

// Allow reports whether a line may be logged. Of the lines about one subject, it allows the first in each period; the
// empty subject has no such limit. If a period has too many lines, sumUp is called at its end with the number of those
// that were left out.
func (l *Limit) Allow(subject string, sumUp func(omitted int)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if !now.Before(l.end) {
		l.end = now.Add(Period)
		l.lines = 0
		l.subjects = map[string]bool{}
	}

	switch {
	case l.subjects[subject]:
		return false
	case l.lines < Lines:
		l.lines++
		l.subjects[subject] = subject != ""
		return true
	}

	l.omitted++
	if l.omitted == 1 {
		time.AfterFunc(l.end.Sub(now), func() { sumUp(l.takeOmitted()) })
	}
	return false
}

func (l *Limit) takeOmitted() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	omitted := l.omitted
	l.omitted = 0
	return omitted
}
