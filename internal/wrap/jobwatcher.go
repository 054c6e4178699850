package wrap

import (
	"context"

	"github.com/idem-go/idem/internal/core"
)

// JobWatcher is called with a job's operation once that operation's Drain would wait for the job.
// It's also told about the jobs that this job enqueues.
type JobWatcher func(op *core.Operation)

type jobWatcherKey struct{}

// WithJobWatcher returns a context whose jobs are reported to w, which may be nil.
func WithJobWatcher(ctx context.Context, w JobWatcher) context.Context {
	if w == nil {
		return ctx
	}
	return context.WithValue(ctx, jobWatcherKey{}, w)
}

// jobWatcherOf returns the watcher from [WithJobWatcher], or nil.
func jobWatcherOf(ctx context.Context) JobWatcher {
	w, _ := ctx.Value(jobWatcherKey{}).(JobWatcher)
	return w
}
