package conformance

import (
	"errors"
	"reflect"
	"time"

	"github.com/idem-go/idem/driver"
)

// wantErrLost makes the named calls with p's token and checks that they return ErrLost.
func (s *suite) wantErrLost(p driver.ClaimParams, calls ...string) {
	for _, call := range calls {
		var err error
		switch call {
		case "Complete":
			_, err = s.d.Complete(s.ctx, completeParams(p))
		case "Release":
			err = s.tryRelease(p)
		case "Renew":
			_, err = s.tryRenew(p, longDuration)
		}
		if !errors.Is(err, driver.ErrLost) {
			s.Errorf("%s returned %v, want ErrLost", call, err)
		}
	}
}

// wantRecordUnchanged checks that f leaves the key's record alone. It claims the key before and
// after f and compares the results. Neither claim may be granted.
func (s *suite) wantRecordUnchanged(p driver.ClaimParams, f func()) {
	observeRecord := func() driver.ClaimResult {
		res := s.claim(withNewToken(p))
		if res.Decision == driver.DecisionClaimed {
			s.Fatal("another caller was granted the key")
		}
		return withoutRelativeTimes(res)
	}
	before := observeRecord()
	f()
	if after := observeRecord(); !reflect.DeepEqual(before, after) {
		s.Errorf("the record changed unexpectedly:\n  before %+v\n  after  %+v", before, after)
	}
}

// withoutRelativeTimes clears the fields that depend on the current time, so that two results can
// be compared.
func withoutRelativeTimes(res driver.ClaimResult) driver.ClaimResult {
	res.LeaseLeft, res.LifeLeft, res.DecidedAt = 0, 0, time.Time{}
	res.ClaimedAt, res.CompletedAt = res.ClaimedAt.UTC(), res.CompletedAt.UTC()
	if len(res.Fingerprint) == 0 {
		res.Fingerprint = nil
	}
	return res
}

// trackSlowestCall starts timing a call and returns a function that stops the timer. The suite
// keeps the longest time, so that its clock checks can allow for a slow store.
func (s *suite) trackSlowestCall() func() {
	sent := time.Now()
	return func() {
		took := int64(time.Since(sent))
		for {
			slowest := s.slowestCallNanos.Load()
			if took <= slowest || s.slowestCallNanos.CompareAndSwap(slowest, took) {
				return
			}
		}
	}
}

// wantSameTime checks that two times are equal. It allows for a backend that rounds them, or that
// reads its clock twice in a call.
func (s *suite) wantSameTime(what string, got, want time.Time) {
	if d := got.Sub(want).Abs(); d > s.caps.ClockPrecision+s.maxLeaseSkew()+time.Duration(s.slowestCallNanos.Load()) {
		s.Errorf("%s is %v, want %v", what, got, want)
	}
}

// wantPositiveAtMost checks that d is positive and at most limit, allowing for rounding up to the
// backend's clock precision.
func (s *suite) wantPositiveAtMost(what string, d, limit time.Duration) {
	if d <= 0 || d-s.maxLeaseSkew() > driver.RoundUp(limit, s.caps.ClockPrecision) {
		s.Errorf("%s is %v, want more than 0 and at most %v", what, d, limit)
	}
}
