package idemqueue

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/transportkit"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// callHandler calls the handler. If it fails and its job queue may take more than a day to retry,
// callHandler keeps the key until then, so that the retry skips the steps that finished.
func (c *consumer[M, Out]) callHandler(ctx context.Context, message delivery.Message, m M) (Out, error) {
	if message.RetryGap <= idem.StepRetention {
		return c.fn(delivery.ForHandler(ctx), m)
	}

	// This is deferred because job queues also retry a panic.
	retried := true
	defer func() {
		if retried {
			transportkit.ExpectRetry(ctx, message.RetryGap)
		}
	}()
	out, err := c.fn(delivery.ForHandler(ctx), m)
	retried = err != nil && c.isRetriedWithBackoff(ctx, message, err)
	return out, err
}

// isRetriedWithBackoff reports whether a handler that failed with err leaves its next attempt to
// the queue's own schedule. Keeping any other key longer could make a later job skip its steps, or
// refuse a corrected one.
func (c *consumer[M, Out]) isRetriedWithBackoff(ctx context.Context, message delivery.Message, err error) bool {
	err = call.MarkIfUnfinished(ctx, err)
	attempt, ok := idem.FromContext(ctx)
	if !ok {
		return false
	}
	info := idem.Info{Key: attempt.Key(), Ran: true}

	switch {
	case message.Rejected != nil && message.Rejected(err),
		message.Postponed != nil && message.Postponed(err),
		c.failureLimit.wouldReachLimit(ctx, info, err):
		return false
	}
	// The guarantee doesn't matter here, because the gap applies only if the key is released.
	return decide(ctx, c.op, idem.AtLeastOnce, info, err).Action == Retry
}
