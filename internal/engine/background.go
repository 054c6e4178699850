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
	retryBackoff      = request.Backoff
	backgroundBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: 10 * time.Second}
)

// backgroundWork counts the work that can outlast its caller: functions run with Settings.WithoutCancel, and store requests that
// continue after the call has returned. A request waits for its next retry on a timer, not in a goroutine, because an outage can
// leave many requests waiting.
type backgroundWork struct {
	mu     sync.Mutex
	active int
	idle   chan struct{} // closed when active reaches 0; nil unless waitIdle is waiting
}

// retryUntil repeats a request with backoff, until the store gives a final reply or the deadline until passes. Then it calls onDone
// with the error of the last try. The time limit of each try is derived from lease.
func (b *backgroundWork) retryUntil(ctx context.Context, lease time.Duration, until time.Time, send func(context.Context) error, onDone func(error)) {
	b.add()
	ctx = context.WithoutCancel(ctx)
	var later func(n int, pause time.Duration)
	later = func(n int, pause time.Duration) {
		time.AfterFunc(pause, func() {
			err := send(wait.WithReplyTimeout(ctx, wait.ReplyTimeoutFor(lease, n)))
			if err != nil && !request.IsFinal(err) && time.Now().Before(until) {
				later(n+1, backgroundBackoff.Jittered(n))
				return
			}
			defer b.done()
			onDone(err)
		})
	}
	later(1, backgroundBackoff.Jittered(1))
}

// trackUntilReply counts a running request as background work until its reply arrives.
func trackUntilReply[T any](b *backgroundWork, replies <-chan T) {
	b.add()
	go func() {
		defer b.done()
		<-replies
	}()
}

// add counts a piece of work until done is called.
func (b *backgroundWork) add() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active++
}

func (b *backgroundWork) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active--
	if b.active == 0 && b.idle != nil {
		close(b.idle)
		b.idle = nil
	}
}

// count returns how many pieces of work are active.
func (b *backgroundWork) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.active
}

// waitIdle waits until no work is active, or until ctx ends. It returns how many pieces of work are left.
func (b *backgroundWork) waitIdle(ctx context.Context) (left int) {
	b.mu.Lock()
	if b.active == 0 {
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
