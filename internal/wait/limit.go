package wait

import (
	"context"
	"time"
)

// The time limits of all requests to a store.
const (
	// ReplyTimeout is how long a store may take to reply before idem suspects the connection.
	ReplyTimeout = 5 * time.Second
	// Longest is how long a call waits for a request that the server is known to be working on.
	Longest = time.Minute

	minReplyTimeout = time.Second
	maxReplyTimeout = Longest / 2
)

// ReplyTimeoutFor returns the reply timeout for a request about a lease, whose tries count from 1. The first timeout is [ReplyTimeout], or a
// third of a short lease, but at least a second. It doubles with each try, so that a store that is merely slow gets to reply.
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

// ReplyTimeoutIn returns the reply timeout that [WithReplyTimeout] has set, or else [ReplyTimeout].
func ReplyTimeoutIn(ctx context.Context) time.Duration {
	if limit, ok := ctx.Value(replyTimeoutKey{}).(time.Duration); ok {
		return limit
	}
	return ReplyTimeout
}
