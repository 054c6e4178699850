package engine

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/wait"
)

// The pauses between two requests, during a call and after it has returned.
var (
	backoff           = request.Backoff
	backgroundBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: 10 * time.Second}
)

// background counts the jobs that can outlast the caller: functions run with
// Settings.WithoutCancel, and store requests that continue after the call has returned. A job waits
// for its next retry on a timer, not in a goroutine, because an outage can leave many jobs waiting.
type background struct {
	mu   sync.Mutex
	jobs int
	idle chan struct{} // closed when no job is left; nil: nobody waits for that
}

// repeat sends a request again and again, with growing pauses, until the store gives a final answer or
// the given deadline passes. Then it calls end with the error of the last request. lease sets the time limits.
func (b *background) repeat(ctx context.Context, lease time.Duration, until time.Time, send func(context.Context) error, end func(error)) {
	b.begin()
	ctx = context.WithoutCancel(ctx)
	var later func(n int, pause time.Duration)
	later = func(n int, pause time.Duration) {
		time.AfterFunc(pause, func() {
			err := send(wait.WithSilence(ctx, wait.SilenceOf(lease, n)))
			if err != nil && !request.IsFinal(err) && time.Now().Before(until) {
				later(n+1, backgroundBackoff.Jittered(n))
				return
			}
			defer b.end()
			end(err)
		})
	}
	later(1, backgroundBackoff.Jittered(1))
}

// await counts a running request as a job until its reply arrives.
func await[T any](b *background, replies <-chan T) {
	b.begin()
	go func() {
		defer b.end()
		<-replies
	}()
}

// begin counts a job until end is called.
func (b *background) begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.jobs++
}

func (b *background) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.jobs--
	if b.jobs == 0 && b.idle != nil {
		close(b.idle)
		b.idle = nil
	}
}

// count returns how many jobs there are.
func (b *background) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.jobs
}

// wait waits until there is no job, or until ctx ends. It returns how many jobs are
// left.
func (b *background) wait(ctx context.Context) (left int) {
	b.mu.Lock()
	if b.jobs == 0 {
		b.mu.Unlock()
		return 0
	}
	if b.idle == nil {
		b.idle = make(chan struct{})
	}
	idle := b.idle
	b.mu.Unlock()
	select {
	case <-idle:
		return 0
	case <-ctx.Done():
		return b.count()
	}
}
