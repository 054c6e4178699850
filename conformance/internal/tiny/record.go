package tiny

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// farFuture is a time that the clock never reaches.
var farFuture = time.Unix(1<<55, 0)

func addRetention(t time.Time, d time.Duration) time.Time {
	if d == driver.RetainForever {
		return farFuture
	}
	return t.Add(driver.RoundUp(d, Precision))
}

func timeLeft(now, t time.Time) time.Duration {
	if t.Equal(farFuture) {
		return driver.RetainForever
	}
	return max(t.Sub(now), 0)
}

// retentionStart returns the time that retention counts from. That's the end of the lease for a
// claimed record, and otherwise the time of its completion or release.
func (r Record) retentionStart() time.Time {
	if r.State == driver.StateClaimed {
		return r.LeaseEnd
	}
	return r.EndedAt
}

// At returns the record's state at the given time, and when that state ends. State 0 means that the
// key is free.
func (r Record) At(now time.Time) (driver.State, time.Time) {
	state := r.State
	switch {
	case state == 0:
		return 0, farFuture
	case state == driver.StateClaimed && (now.Before(r.LeaseEnd) || r.OnLapse == driver.TakeOver):
		return state, r.LeaseEnd
	case state == driver.StateClaimed:
		state = driver.StateUncertain
	}
	end := addRetention(r.retentionStart(), r.Retention)
	if now.Before(end) {
		return state, end
	}
	if end = addRetention(end, r.Tombstone); now.Before(end) {
		return driver.StateExpired, end
	}
	return 0, farFuture
}

// isDeletable reports whether the record may be deleted.
func (r Record) isDeletable(now time.Time) bool {
	if _, ok := r.unfinishedSince(now); ok {
		return false
	}
	state, end := r.At(now)
	if state == driver.StateClaimed && !now.Before(end) {
		return now.After(addRetention(end, max(r.Retention+r.Tombstone, driver.FenceMemory)))
	}
	return state == 0 && now.Sub(r.retentionStart()) > driver.FenceMemory
}
