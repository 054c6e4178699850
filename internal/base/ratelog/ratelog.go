// Package ratelog rate-limits log lines and reports how many it dropped.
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

// Limit decides which lines are logged. The zero value is ready to use, and it's safe for
// concurrent use.
type Limit struct {
	mu             sync.Mutex
	periodEnd      time.Time // when the current period ends
	loggedLines    int
	loggedSubjects map[string]bool
	omittedLines   int // the lines left out since sumUp was last called
}

// Allow reports whether a line may be logged. It allows only the first line about each subject in a
// period, unless the subject is empty. If a period has too many lines, sumUp is called at the end
// of it with the number that were dropped.
func (l *Limit) Allow(subject string, sumUp func(omitted int)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if !now.Before(l.periodEnd) {
		l.periodEnd = now.Add(Period)
		l.loggedLines = 0
		l.loggedSubjects = map[string]bool{}
	}

	switch {
	case l.loggedSubjects[subject]:
		return false
	case l.loggedLines < Lines:
		l.loggedLines++
		l.loggedSubjects[subject] = subject != ""
		return true
	}

	l.omittedLines++
	if l.omittedLines == 1 {
		time.AfterFunc(l.periodEnd.Sub(now), func() { sumUp(l.takeOmitted()) })
	}
	return false
}

func (l *Limit) takeOmitted() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	omitted := l.omittedLines
	l.omittedLines = 0
	return omitted
}
