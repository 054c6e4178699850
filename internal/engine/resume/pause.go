package resume

import (
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

const (
	maxRetryBackoff = time.Hour // the longest pause between two attempts of a key

	// maxJobBackoff replaces maxRetryBackoff for a job. It limits how late a job runs after a long outage.
	maxJobBackoff = 10 * time.Minute
)

// ScheduledPause returns the pause after an attempt of a scheduled function.
func ScheduledPause(lease time.Duration, attempt int) time.Duration {
	return min(retryBackoff(lease, attempt), maxJobBackoff)
}

// backoffForKey returns the backoff after the last claim of a key. A failed reconciliation does not count as an attempt, so the
// backoff of a key with an unknown outcome also grows with the key's age.
func backoffForKey(k *driver.UnfinishedKey, f *Function) time.Duration {
	pause := retryBackoff(f.Lease, k.Attempt)
	switch {
	case f.Scheduled && k.Attempt == 0:
		return 0
	case f.Scheduled:
		return ScheduledPause(f.Lease, k.Attempt)
	}
	if k.State == driver.StateUncertain {
		pause = max(pause, f.ReconcileAfter)
	}
	if k.State == driver.StateUncertain && !k.Lapsed {
		pause = max(pause, min((k.Age-k.Idle)/2, maxRetryBackoff))
	}
	return pause
}

// retryBackoff returns the pause after an attempt. It starts at half a lease, doubles with each attempt up to
// maxAttempts, and never exceeds an hour.
func retryBackoff(lease time.Duration, attempt int) time.Duration {
	return wait.Backoff{First: lease / 4, Longest: maxRetryBackoff}.After(min(attempt, maxAttempts) + 1)
}
