package wrap

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/protocol/resume"
)

// updateLastError keeps the error of a resumed run for operators, or deletes it once the call has an
// outcome. A client's run does neither, so that it costs no more requests during an outage. The
// error therefore has to expire by itself, about when the failed step's record does.
func updateLastError(ctx context.Context, op *core.Operation, k *driver.UnfinishedKey, run *core.Info, failure error) {
	switch {
	case run.Replayed:
	case run.Recorded:
		dropLastError(ctx, op, k, run)
	case failure != nil && !call.IsSearchPause(failure): // that would replace the provider's error
		storeLastError(ctx, op, k, run, failure, engine.StepLife)
	}
}

// storeLastError saves a failed run's error so that "idem show" can tell an operator why its job or
// call is unfinished.
func storeLastError(ctx context.Context, op *core.Operation, k *driver.UnfinishedKey, run *core.Info, failure error, life time.Duration) {
	if _, ofIdem := errors.AsType[*api.Error](failure); ofIdem && !run.Ran {
		return // the store failed, or another process has the key
	}
	last := resume.LastError{
		Err: failure, Job: k, Ran: run.Ran, Fence: run.Fence, Attempt: run.Attempt,
		Lease: op.Defaults.LeaseTTL, Window: op.Defaults.RerunWindow, Life: life,
	}
	logLastErrorWriteFailure(ctx, op, "stored", last.Store(ctx, op.Engine, op.Driver, op.Format, op.Defaults.Codecs.Write))
}

// dropLastError deletes a finished job's last error. A job that never failed has none, so the usual
// case costs no request.
func dropLastError(ctx context.Context, op *core.Operation, k *driver.UnfinishedKey, run *core.Info) {
	// Even a job's first attempt may find a last error, because a failure of the restore function
	// from WithResumeValues is saved but doesn't count as an attempt.
	mayHaveFailedToRestore := k.Fence != 0 && op.Defaults.ResumeValues != nil
	if run.Attempt > 1 || mayHaveFailedToRestore {
		err := outcome.Guard(func() error { return engine.DeleteLastFailure(ctx, op.Driver, k.Key) })
		logLastErrorWriteFailure(ctx, op, "deleted", err)
	}
}

// logLastErrorWriteFailure only logs err, because the last error is there for operators and doesn't
// affect the job.
func logLastErrorWriteFailure(ctx context.Context, op *core.Operation, verb string, err error) {
	text := "idem: a job's last error could not be " + verb
	if err != nil && op.LogLimits.ForNotices(engine.NoticeNotRecorded).Allow(text, func(int) {}) {
		op.Logger().LogAttrs(ctx, slog.LevelWarn, text, slog.String("operation", string(op.Alias)), slog.String("error", err.Error()))
	}
}
