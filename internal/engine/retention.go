package engine

import (
	"time"

	"github.com/idem-go/idem/driver"
)

const (
	// StepRetention is the minimum time for which the store keeps the finished steps and the record of a key that
	// has no outcome.
	StepRetention = 24 * time.Hour

	// StepLife is the minimum time for which every driver, and every earlier version, keeps a finished step.
	StepLife = 2 * StepRetention

	century = 100 * 365 * 24 * time.Hour // stands for "for ever" where a driver needs a limit

	// failOpenTimeout is how long a call with WithFailOpen waits for the store before it runs the function without
	// protection.
	failOpenTimeout = 5 * time.Second
)

// RetentionOf returns how long a failure is kept, or a result if failure is nil.
func (s *Settings) RetentionOf(failure error) time.Duration {
	if failure != nil && s.FailureRetention > 0 {
		return s.FailureRetention
	}
	return s.Retention
}

// unknownOutcomeRetention returns how long an unknown outcome is kept. It is at least StepRetention: if somebody finds out
// that the function has not run, the next run needs the finished steps. An unknown outcome leaves no tombstone, because
// a tombstone means that the function has run. A key with an input waits for Resume, and does not expire.
func (e *Engine) unknownOutcomeRetention(s *Settings, input []byte) time.Duration {
	if e.guarantee != driver.AtMostOnce || len(input) > 0 {
		return driver.RetainForever
	}
	return s.HalfDoneRetention()
}

// HalfDoneRetention returns how long a key without an outcome is kept if it may have finished steps. A retry that
// would get a stored outcome must also find those steps.
func (s *Settings) HalfDoneRetention() time.Duration {
	if s.Retention == driver.RetainForever || s.Tombstone == driver.RetainForever {
		return driver.RetainForever
	}
	return max(Sum(s.Retention, s.Tombstone), StepRetention)
}

// crashedRunRetention returns how long the store keeps the record of a process that has died, after its lease has expired. The
// next run needs the record to find the finished steps. The duration covers the retention and the tombstone, so a SQL
// store need not update the row's entry in the purge index when it stores the outcome.
func (s *Settings) crashedRunRetention() time.Duration {
	return max(Sum(StepRetention, s.MaxLease), min(s.HalfDoneRetention(), century))
}

// Sum adds two durations. If the sum is too large for a duration, Sum returns the longest one that is not
// [driver.RetainForever].
func Sum(a, b time.Duration) time.Duration {
	if a >= driver.RetainForever-b {
		return driver.RetainForever - 1
	}
	return a + b
}
