package resume

import (
	"context"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
)

// maxLastErrorSize is the size in bytes beyond which a last error is shortened.
const maxLastErrorSize = 4 << 10

// LastError is the error of a run that left its job or resumable call without an outcome.
type LastError struct {
	Err     error
	Job     *driver.UnfinishedKey // as it was before the run
	Ran     bool                  // false if the function panicked, or if its caller's context values couldn't be restored
	Fence   int64
	Attempt int
	Lease   time.Duration
	Window  time.Duration // the rerun window, or 0
	Life    time.Duration // how long to keep the error
}

// Store saves the error next to the job, so that operators can see it with the idem command or the
// web console.
func (l LastError) Store(ctx context.Context, e *engine.Engine, d driver.Driver, format outcome.Format, c codec.Codec) error {
	if !l.Ran {
		seen, err := engine.Inspect(ctx, d, l.Job.Key)
		if err != nil || !seen.Record.Unfinished {
			return nil //nolint:nilerr // the job is not affected
		}
		l.Fence, l.Attempt = seen.Record.Fence, seen.Record.Attempt
	}

	format.Errors = nil // a job's last error is never replayed, so registered errors need not be encoded
	format.MaxResult = maxLastErrorSize
	last := engine.LastFailure{Fence: l.Fence}
	// If encoding fails, the failure is stored without its text.
	last.Failure, _, _ = format.Failure(engine.LastFailureKey(l.Job.Key), c, l.Err, false)
	if l.Attempt > l.Job.Attempt {
		last.Pause = pauseBeforeLastRun(ScheduledPause(l.Lease, l.Attempt), l.Job.Age, l.Window)
	}
	return e.WriteLastFailure(ctx, l.Job.Key, &last, l.Life)
}
