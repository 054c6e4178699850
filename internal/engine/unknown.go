package engine

import (
	"context"
	"errors"
)

// The causes of an unknown outcome whose function has returned no error.
var (
	errPanicked          = errors.New("the function panicked or called runtime.Goexit")
	errDoNotRecordCalled = errors.New("the function called Attempt.DoNotRecord, so its outcome was not stored")
)

// unknownOutcomeCause returns why a run has not ended with an outcome.
func (end *runResult) unknownOutcomeCause() error {
	switch {
	case end.failure != nil:
		return end.failure
	case end.returnedNil:
		return errDoNotRecordCalled
	}
	return errPanicked
}

// reportUnknownOutcome reports that the run has left the outcome of its key unknown, and returns a with LeftUnknown set. The record
// does not keep the cause, and the key may never be called again, so this notice may be the only trace of the failure.
func reportUnknownOutcome(ctx context.Context, c *Call, a Answer, cause error) Answer {
	a.LeftUnknown = true
	c.Task.Notify(ctx, Notice{Kind: NoticeOutcomeUnknown, Fence: a.Record.Fence, Attempt: a.Record.Attempt, Err: cause})
	return a
}
