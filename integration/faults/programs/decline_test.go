package programs

import (
	"errors"
	"time"

	"github.com/idem-go/idem"
)

// isFinalDecline reports whether a caller may take err for the key's final answer. funcErr is what
// the call's function last returned, if it ran.
func (o operation) isFinalDecline(err, funcErr error) bool {
	isReplay := errors.As(err, new(*idem.ReplayedError))
	switch {
	case funcErr == nil:
		return isReplay
	case errors.As(funcErr, new(*idem.Error)): // a nested call's problem can wrap a decline without being one
		return false
	}
	return o.registersDecline() && errors.Is(err, errDeclined)
}

// toldDecline records that a caller received a decline that must be final.
func (l *ledger) toldDecline(s subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.declinedAt[s].IsZero() {
		l.declinedAt[s] = time.Now()
	}
}

// reversedDeclines describes each run that contradicts a decline. The caller holds l.mu.
func (l *ledger) reversedDeclines(operations []operation, committed map[string]int) (violations []string) {
	for id, r := range l.runs {
		o := operations[r.of.operation]
		declinedAt, declined := l.declinedAt[r.of]
		declineMayExpire := o.short && !o.has(failureRetention)

		switch {
		case !declined, declineMayExpire, l.forgotten[r.of]:
		case committed[id] > 0 && !o.short: // a short-lived success may have expired before the decline
			violations = append(violations, safetyViolationf("a caller of %v was declined, but %s had its effect", r.of, id))
		case r.calledAt.After(declinedAt):
			violations = append(violations, safetyViolationf("%s of %v began after a caller was declined", id, r.of))
		}
	}
	return violations
}
