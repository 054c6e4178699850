// Package wait provides helpers for waiting between attempts, for an event, and for a request's
// reply.
//
// It also carries a request's reply timeout in the context. The engine sets the timeout with
// [WithReplyTimeout], and the SQL driver reads and adjusts it. The timeout isn't part of package
// driver's contract, because the engine enforces it for all other drivers. The gateway passes the
// engine another timeout in the same way, with [WithAdmissionTimeout].
package wait

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff describes pauses that double after each failure.
type Backoff struct {
	First   time.Duration // the pause after the first failure
	Longest time.Duration // no pause is longer
}

// After returns the pause after the given number of failures in a row. A number below 1 counts
// as 1.
func (b Backoff) After(failures int) time.Duration {
	doublings := max(failures, 1) - 1
	if b.First > b.Longest>>doublings {
		return b.Longest
	}
	return b.First << doublings
}

// Jittered is like [Backoff.After], and applies [Jitter] to the pause.
func (b Backoff) Jittered(failures int) time.Duration {
	return Jitter(b.After(failures))
}

// Jitter returns a random duration between 0.5*d and 1.5*d, so that concurrent calls do not retry
// in lockstep.
func Jitter(d time.Duration) time.Duration {
	return d/2 + rand.N(d+1) //nolint:gosec // no secret
}

// Sleep waits for d or until ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	For(ctx, nil, d)
	return ctx.Err() == nil
}

// For waits for the channel to be closed and returns true. It returns false if d passes or ctx is
// done first.
func For(ctx context.Context, event <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-event:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
