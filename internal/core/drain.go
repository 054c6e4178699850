package core

import (
	"context"
	"fmt"
	"log/slog"

	api "github.com/idem-go/idem/internal/api"
)

// Drain waits for the operation's background work, and reports any outcome that it couldn't store.
func (op *Operation) Drain(ctx context.Context) error {
	if !op.IsValid() {
		return InvalidOperationError("Drain")
	}
	before := op.outcomesGivenUp()
	if err := op.waitForBackgroundWork(ctx); err != nil {
		return err
	}
	return op.checkNoOutcomeGivenUpSince(before)
}

func (op *Operation) outcomesGivenUp() uint64 {
	return op.Engine.OutcomesGivenUp() + op.StepEngine.OutcomesGivenUp()
}

// checkNoOutcomeGivenUpSince returns an error if outcomesGivenUp has grown beyond before.
func (op *Operation) checkNoOutcomeGivenUpSince(before uint64) error {
	if op.outcomesGivenUp() == before {
		return nil
	}
	const detail = `an outcome could not be stored while Drain waited; to find its key, search the log for "outcome not recorded"`
	return &api.Error{Reason: api.ErrStore, Operation: op.Alias, Detail: detail}
}

func (op *Operation) waitForBackgroundWork(ctx context.Context) error {
	end := op.stopStartingJobsAtHalfDeadline(ctx)
	defer end()

	if left := op.Engine.Drain(ctx) + op.StepEngine.Drain(ctx); left > 0 {
		detail := fmt.Sprintf("Drain stopped waiting for functions or store requests (%d still running)", left)
		return &api.Error{Reason: api.ErrStore, Operation: op.Alias, Detail: detail, Err: ctx.Err()}
	}
	return nil
}

// stopStartingJobsAtHalfDeadline keeps a long queue from using up all of Drain's time. Once half of
// it has passed, queued jobs are left for Resume, so that the running ones can finish. Call end
// when Drain returns.
func (op *Operation) stopStartingJobsAtHalfDeadline(ctx context.Context) (end func()) {
	return op.Resumables.JobGate.CloseAtHalfDeadline(ctx, func(skipped int64) {
		op.Logger().LogAttrs(ctx, slog.LevelInfo, "idem: Drain skipped jobs, which Resume will run later",
			slog.String("operation", string(op.Alias)), slog.Int64("calls", skipped))
	})
}
