package sockets

import (
	"io"
	"time"
)

// Watched are the sockets of a SQL store that was opened by its URL. The store watches all statements on them, also those of the
// program.
type Watched struct {
	Sockets *Set

	// AskAfter is how long a socket waits before the server is asked what it is running.
	AskAfter time.Duration
	// Timeout is how long a socket waits if the server answers nothing at all.
	Timeout time.Duration
}

// stallWatcher is the function that is called when a read or a write takes longer than threshold.
type stallWatcher struct {
	threshold time.Duration
	report    func(*Wait)
}

// Watch makes the set call report for each read or write that takes longer than after, in place of the function of an earlier
// call. Handshakes have their own limit.
func (s *Set) Watch(after time.Duration, report func(*Wait)) {
	s.stallWatcher.Store(&stallWatcher{threshold: after, report: report})
}

// SilentFor returns how long ago any socket last got an answer.
func (s *Set) SilentFor() time.Duration { return monotonicNow() - monotonicTime(s.lastReplyAt.Load()) }

// Of returns the socket of a connection that [Handshake] has returned, or nil.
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

// Wait is a read or a write of a socket that takes long.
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

// monotonicTime is a time on the monotonic clock, as the duration since the program began. It is never 0.
type monotonicTime = time.Duration

var programStart = time.Now().Add(-time.Second)

func monotonicNow() monotonicTime { return time.Since(programStart) }
