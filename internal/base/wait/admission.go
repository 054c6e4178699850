package wait

import (
	"context"
	"time"
)

type admissionTimeoutKey struct{}

// WithAdmissionTimeout returns a context whose calls wait no longer than limit for
// idem.WithLoadShedding to admit them. The gateway uses it instead of a deadline, which would also
// count the time that its client and its service take. So do adapters whose messages have to start
// within a time limit.
func WithAdmissionTimeout(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, admissionTimeoutKey{}, limit)
}

// AdmissionTimeoutIn returns the timeout set by [WithAdmissionTimeout], or 0 if there is none.
func AdmissionTimeoutIn(ctx context.Context) time.Duration {
	limit, _ := ctx.Value(admissionTimeoutKey{}).(time.Duration)
	return limit
}

type patienceKey struct{}

// WithPatience returns a context whose calls may keep their place in idem.WithLoadShedding's queue,
// even in a lasting overload. It's for a fixed number of workers, which would only retry a refusal
// from the back of the queue.
func WithPatience(ctx context.Context) context.Context {
	limit := AdmissionTimeoutIn(ctx)
	if deadline, ok := ctx.Deadline(); ok && (limit == 0 || time.Until(deadline) < limit) {
		limit = time.Until(deadline)
	}
	return context.WithValue(ctx, patienceKey{}, limit)
}

// PatienceIn returns how much time ctx had left when it was passed to [WithPatience], or 0 if
// that's unknown. The result doesn't shrink, so that a message's last retries can't pass the
// messages that still have time to finish.
func PatienceIn(ctx context.Context) time.Duration {
	limit, _ := ctx.Value(patienceKey{}).(time.Duration)
	return limit
}
