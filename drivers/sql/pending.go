package idemsql

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// requestKind says what a request does.
type requestKind uint8

const (
	connecting requestKind = iota // it gets an idle connection from the pool
	opening                       // it gets a new connection, or waits for one that the application is using
	alone                         // a statement that is all that the connection was borrowed for
	beginning                     // BEGIN
	inSession                     // a statement in a transaction, or on a connection with changed settings
	committing                    // COMMIT
)

func (k requestKind) connects() bool { return k == connecting || k == opening }

// abandonedWait is how long the reply to an abandoned request may take before a check looks at it.
const abandonedWait = 100 * time.Millisecond

// pending is a request whose reply has not arrived.
type pending struct {
	conn  *conn
	kind  requestKind
	since time.Time
	limit time.Duration
	timer *time.Timer // makes the request a suspect

	abandoned atomic.Bool   // nobody waits for the reply
	detached  bool          // the pool no longer counts the connection; only the check uses this field
	tooLong   chan struct{} // closed when the caller has to stop waiting

	done     chan struct{} // closed when the client has returned
	err      error
	panicked any
}

// start calls f in a new goroutine, and has it checked if it is silent for longer than limit.
func (c *conn) start(kind requestKind, limit time.Duration, f func(context.Context) error) *pending {
	r := &pending{conn: c, kind: kind, since: time.Now(), limit: limit, tooLong: make(chan struct{}), done: make(chan struct{})}
	if kind == opening { // a handshake takes several round trips
		r.limit += wait.Silence
	}
	r.timer = time.AfterFunc(r.limit, r.suspect)
	go func() {
		defer func() {
			if r.panicked = recover(); r.panicked != nil && r.abandoned.Load() {
				slog.ErrorContext(c.ctx, "idemsql: the client has panicked in a request whose call has returned", "panic", r.panicked)
			}
			r.timer.Stop()
			close(r.done)
		}()
		r.err = f(c.ctx)
	}()
	return r
}

// suspect has the request checked, unless it has returned.
func (r *pending) suspect() {
	if !r.conn.unsuspected && !isClosed(r.done) {
		r.conn.from.suspect(r)
	}
}

// abandon records that the context of the caller has ended.
func (r *pending) abandon() {
	r.abandoned.Store(true)
	switch {
	case !r.kind.connects():
		if !isClosed(r.done) {
			r.timer.Reset(abandonedWait)
		}
	case r.kind == connecting && time.Since(r.since) > r.limit/10: // the request ends now, but the idle connections may be dead too
		r.suspect()
	}
}

// overdue reports whether the request has been silent for longer than its limit.
func (r *pending) overdue() bool { return time.Since(r.since) >= r.limit }

// over reports whether the request needs no more checks.
func (r *pending) over() bool { return isClosed(r.done) || isClosed(r.conn.hungUp) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
