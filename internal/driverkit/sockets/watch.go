package sockets

import (
	"io"
	"time"
)

// Watched holds the sockets of a SQL store that was opened by URL. The store watches every
// statement sent over them, including the user's own.
type Watched struct {
	Sockets *Set

	// AskAfter is how long a socket waits before the store asks the server which statements are
	// running.
	AskAfter time.Duration
	// Timeout is how long a socket waits for a completely unresponsive server.
	Timeout time.Duration
}

// stallWatcher is the function that is called when a read or a write takes longer than threshold.
type stallWatcher struct {
	threshold time.Duration
	report    func(*Wait)
}

// Watch calls report for each read or write that takes longer than after, replacing any previous
// watcher. Handshakes have their own limit.
func (s *Set) Watch(after time.Duration, report func(*Wait)) {
	s.stallWatcher.Store(&stallWatcher{threshold: after, report: report})
}

// SilentFor returns the time since any socket last received a response.
func (s *Set) SilentFor() time.Duration { return monotonicNow() - monotonicTime(s.lastReplyAt.Load()) }

// Of returns the socket behind a connection from [Handshake], or nil if there isn't one.
func (s *Set) Of(conn io.Closer) io.Closer {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, owner := range s.clientConnBySocket {
		if owner == conn {
			return c
		}
	}
	return nil
}

// Wait represents a slow read or write on a socket.
type Wait struct {
	socket *socket
	began  monotonicTime
}

// Since returns when the read or write began.
func (w *Wait) Since() time.Time { return programStart.Add(w.began) }

// Over reports whether the read or write has returned.
func (w *Wait) Over() bool { return monotonicTime(w.socket.ioStartedAt.Load()) != w.began }

// End closes the socket. The read or write returns a timeout.
func (w *Wait) End() { w.socket.closeOnTimeout() }

// ReportAgain reports the wait again after d, unless it is over by then.
func (w *Wait) ReportAgain(d time.Duration) { time.AfterFunc(d, w.reportIfPending) }

func (w *Wait) reportIfPending() {
	if w.began != 0 && !w.Over() {
		w.socket.set.stallWatcher.Load().report(w)
	}
}

// monotonicTime is a time on the monotonic clock, as the duration since the program began. It is
// never 0.
type monotonicTime = time.Duration

var programStart = time.Now().Add(-time.Second)

func monotonicNow() monotonicTime { return time.Since(programStart) }
