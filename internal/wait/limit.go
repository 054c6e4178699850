package wait

import (
	"context"
	"time"
)

// The time limits of all requests to a store.
const (
	// Silence is how long a store may take to answer before idem suspects the connection.
	Silence = 5 * time.Second
	// Longest is how long a call waits for a request on which the server is known to work.
	Longest = time.Minute

	minReplyTimeout = time.Second
	maxReplyTimeout = Longest / 2
)

// SilenceOf returns the reply timeout for a request about a lease, whose tries count from 1. The first timeout is [Silence], or a
// third of a short lease, but at least a second. It doubles with each try, so that a store that is merely slow gets to reply.
func SilenceOf(lease time.Duration, try int) time.Duration {
	first := min(max(lease/3, minReplyTimeout), Silence)
	return Backoff{First: first, Longest: maxReplyTimeout}.After(try)
}

type replyTimeoutKey struct{}

// WithSilence returns a context whose requests have the given reply timeout.
func WithSilence(ctx context.Context, limit time.Duration) context.Context {
	if limit == SilenceIn(ctx) {
		return ctx
	}
	return context.WithValue(ctx, replyTimeoutKey{}, limit)
}

// SilenceIn returns the reply timeout that [WithSilence] has set, or else [Silence].
func SilenceIn(ctx context.Context) time.Duration {
	if limit, ok := ctx.Value(replyTimeoutKey{}).(time.Duration); ok {
		return limit
	}
	return Silence
}
