package admin

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// Call is what the store knows about a call of idem.Later that has not succeeded.
type Call struct {
	StoredAt  time.Time
	NextTry   time.Time // zero: the job is not waiting, or the driver does not report due times
	LastError *Outcome  // nil: none is stored
	FailedAt  time.Time // when the last error was stored
	Input     *Outcome  // nil: the call is running, or the driver does not tell

	DeadLetter bool // the call has failed permanently, and its input is kept

	input []byte // the stored form of the input of a dead letter
}

// overdueAfter is how long a job may stay due before it counts as overdue.
const overdueAfter = time.Minute

// Overdue reports whether Resume should have run the call some time ago.
func (c *Call) Overdue() bool { return !c.NextTry.IsZero() && time.Since(c.NextTry) > overdueAfter }

// WhyOverdue lists the reasons for which a call is [Call.Overdue].
const WhyOverdue = "No process has picked up this job. Check that Resume is running and that a handler still has this name (see WithFormerName), " +
	"then search the log for \"not resumed\" and \"resumed calls hang\". A long backlog can also delay it."

// Function returns the name of the function of idem.Later that the key belongs to, or "" if it is no such key.
func (n Name) Function() string {
	if len(n.Scopes) > 1 && n.Scopes[1] == identity.LaterScope {
		return n.Scopes[0]
	}
	return ""
}

// isJobKey reports whether the key is that of a job of idem.Later.
func isJobKey(k driver.Key) bool { return NameOf(k).Function() != "" }

// Unsent reports whether the record holds the only copy of a call of idem.Later, which [Store.Retry] can run.
func (r Record) Unsent() bool { return r.Status == Waiting || r.Call != nil && r.Call.DeadLetter }

// OnlyCopy reports whether the record holds the only copy of a call of idem.Later that may not have been carried out.
func (r Record) OnlyCopy() bool { return r.Unsent() || r.Status == Unknown && r.Function() != "" }

// describeJob describes a job of idem.Later. It returns nil if the job has ended, and its input is gone.
func (s *Store) describeJob(ctx context.Context, seen *driver.InspectResult) (*Call, error) {
	r := &seen.Record
	last, err := engine.ReadLastFailure(ctx, s.driver, r)
	if err != nil {
		return nil, err
	}

	c := &Call{StoredAt: time.UnixMicro(r.Generation), NextTry: seen.DueAt}
	switch {
	case isDeadLetter(r, &last):
		c.DeadLetter = true
		c.input = last.Input
		c.Input = readInput(last.Input)
		return c, nil
	case r.State == driver.StateCompleted, r.State == driver.StateExpired, r.State == driver.StateReleased && !r.Unfinished:
		return nil, nil //nolint:nilnil // there is nothing to describe
	case len(seen.Input) > 0:
		c.Input = readInput(seen.Input)
	}

	if len(last.Failure) > 0 {
		c.LastError = decodeForDisplay(last.Failure, "error")
		c.FailedAt = last.WrittenAt
	}
	// The job's due time in the store includes the backoff only after Resume has read the job, so compute it from the last failure.
	pauseEnd := last.WrittenAt.Add(last.Pause)
	if last.Fence == r.Fence && !seen.Resolved && !c.NextTry.IsZero() && pauseEnd.After(c.NextTry) {
		c.NextTry = pauseEnd
	}
	return c, nil
}

// isDeadLetter reports whether last holds the input of the run whose permanent failure has ended the job.
func isDeadLetter(r *driver.Record, last *engine.LastFailure) bool {
	ended := r.State == driver.StateCompleted && r.Fence == last.Fence
	reopened := r.State == driver.StateReleased && !r.Unfinished && r.Fence == last.Fence+1 // Retry has stopped half way
	return len(last.Input) > 0 && (ended || reopened)
}
