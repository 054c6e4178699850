package programs

import "time"

// clockError is how far a store's clock may be from the test's.
const clockError = 2 * skew

// foundNotRun records a finding that allows one more run of the key after its rerun window.
func (l *ledger) foundNotRun(s subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notRunFindings[s]++
}

// lateRuns describes each key that ran too often after its rerun window. A run is late only if its
// call began after the window, so a stall can't make it seem so. The caller holds l.mu.
func (l *ledger) lateRuns(operations []operation) (violations []string) {
	firstRuns := map[subject]time.Time{}
	for _, r := range l.runs {
		if first, known := firstRuns[r.of]; !known || r.beganAt.Before(first) {
			firstRuns[r.of] = r.beganAt
		}
	}

	late := map[subject]int{}
	for _, r := range l.runs {
		o := operations[r.of.operation]
		mayStartOver := o.short || l.forgotten[r.of]
		if o.window > 0 && !mayStartOver && r.calledAt.Sub(firstRuns[r.of]) > o.window+clockError {
			late[r.of]++
		}
	}

	for s, n := range late {
		if most := l.notRunFindings[s]; n > most {
			violations = append(violations, safetyViolationf("%v ran %d times after its rerun window, at most %d are allowed", s, n, most))
		}
	}
	return violations
}
