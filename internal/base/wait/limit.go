package wait

import (
	"context"
	"time"
)

// These time limits apply to all store requests.
const (
	// ReplyTimeout is how long a store may take to reply before idem suspects the connection.
	ReplyTimeout = 5 * time.Second
	// Longest is how long a call waits for a request that the server is known to be working on.
	Longest = time.Minute

	minReplyTimeout = time.Second
	maxReplyTimeout = Longest / 2
)

// ReplyTimeoutFor returns the reply timeout for a request that involves a lease, where try counts
// attempts from
//  1. The first timeout is [ReplyTimeout], or a third of a short lease, but at least a second. It
//     doubles with
//
// each attempt, so that a store that's merely slow has a chance to reply.
func ReplyTimeoutFor(lease time.Duration, try int) time.Duration {
	first := min(max(lease/3, minReplyTimeout), ReplyTimeout)
	return Backoff{First: first, Longest: maxReplyTimeout}.After(try)
}

type replyTimeoutKey struct{}

// WithReplyTimeout returns a context whose requests have the given reply timeout.
func WithReplyTimeout(ctx context.Context, limit time.Duration) context.Context {
	if limit == ReplyTimeoutIn(ctx) {
		return ctx
	}
	return context.WithValue(ctx, replyTimeoutKey{}, limit)
}

// ReplyTimeoutIn returns the timeout set by [WithReplyTimeout], or [ReplyTimeout] by default.
func ReplyTimeoutIn(ctx context.Context) time.Duration {
	if limit, ok := ctx.Value(replyTimeoutKey{}).(time.Duration); ok {
		return limit
	}
	return ReplyTimeout
}
