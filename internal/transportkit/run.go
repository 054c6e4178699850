// Package transportkit has what idem's own transports need from a run or a record, but users don't. The
// functions in run.go find their run through its context.

package transportkit

import (
	"context"
	"time"

	"github.com/idem-go/idem/internal/engine"
)

// Abandon declares that the run in ctx is about to fail while its handler is still running. A key
// that would normally be released then stays claimed until its lease expires.
func Abandon(ctx context.Context) {
	if run := engine.FromContext(ctx); run != nil {
		_ = run.Abandon() // fails only after the function has returned
	}
}

// ExpectRetry declares that the run in ctx is about to fail, and that a job queue with its default
// backoff retries it within gap. If its key is released, the key and its finished steps normally
// last until then.
func ExpectRetry(ctx context.Context, gap time.Duration) {
	if run := engine.FromContext(ctx); run != nil {
		run.ExpectRetry(gap)
	}
}

// DeclareFailed declares that the response of the run in ctx is a failure. Under
// idem.WithOwnTransaction, the handler then needn't have enlisted or ended a transaction.
func DeclareFailed(ctx context.Context) {
	if run := engine.FromContext(ctx); run != nil {
		run.DeclareResultFailed()
	}
}

// CommitMark reports whether the run in ctx has idem.WithOwnTransaction, and whether its commit mark
// alone would stop a duplicate for as long as an outcome would.
func CommitMark(ctx context.Context) (expected, suffices bool) {
	run := engine.FromContext(ctx)
	return run.Settings.OwnTransaction, run.CommitMarkSuffices()
}

// RetryResult is what happens when the client retries.
type RetryResult uint8

// These are the possible results of a retry.
const (
	RetryReplays      RetryResult = iota // it receives this run's outcome
	RetryRunsAgain                       // the key is free, so the handler runs
	RetryFindsUnknown                    // the outcome is unknown
)

// PredictRetry returns what a retry would find if the handler of the run in ctx returned now.
// isOutcome is true if it returns a response to store, and false if it returns a transient error.
func PredictRetry(ctx context.Context, isOutcome bool) RetryResult {
	verdict := engine.NotPermanent
	if isOutcome {
		verdict = engine.Success
	}
	switch engine.FromContext(ctx).ActionAfter(verdict) {
	case engine.LeaveUnknown:
		return RetryFindsUnknown
	case engine.Release, engine.Rollback:
		return RetryRunsAgain
	default:
		return RetryReplays
	}
}

// HasPendingCall reports whether the run in ctx called an idem.UntilDone function that returned before
// it had an outcome.
func HasPendingCall(ctx context.Context) bool {
	run := engine.FromContext(ctx)
	return run != nil && run.HasPendingCall()
}
