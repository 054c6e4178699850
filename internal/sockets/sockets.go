// Package sockets owns the network connections of a store, so that the store can end them whatever its client does.
// Closing a socket sends no cancel request, so it never makes a server give up waiting for its standby.
package sockets

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// clientCloseTimeout is how long a client may take to close its connections gracefully.
const clientCloseTimeout = 500 * time.Millisecond

// keepAlive makes the kernel end a socket after 30 s if its peer has vanished.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}

// Set contains the open sockets of one store. The zero value is empty. It may be used concurrently.
type Set struct {
	stallWatcher atomic.Pointer[stallWatcher] // nil: reads and writes may take any time
	lastReplyAt  atomic.Int64                 // a monotonicTime; see [Set.SilentFor]

	mu                 sync.Mutex
	clientConnBySocket map[*socket]io.Closer // the open sockets; the value is the client's connection, or nil until a handshake has returned one
	closed             bool
}

// DialFunc opens a socket.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Dial opens a socket within the limit. Its answers may take any time.
func (s *Set) Dial(ctx context.Context, network, address string, limit time.Duration) (net.Conn, error) {
	c, err := s.dial(ctx, network, address, limit)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Set) dial(ctx context.Context, network, address string, limit time.Duration) (*socket, error) {
	conn, err := (&net.Dialer{Timeout: limit, KeepAliveConfig: keepAlive}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if s.clientConnBySocket == nil {
		s.clientConnBySocket = map[*socket]io.Closer{}
	}
	c := s.newSocket(conn)
	s.clientConnBySocket[c] = nil
	return c, nil
}

// Handshake runs connect, and closes its sockets if a server is silent for the limit. It then returns a timeout,
// whatever the client has made of it. Sockets that are dialled after connect has returned, such as those for cancel
// requests, keep the limit.
func Handshake[Conn io.Closer](s *Set, limit time.Duration, connect func(DialFunc) (Conn, error)) (Conn, error) {
	var dialled atomic.Pointer[socket]
	conn, err := connect(func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := s.dial(ctx, network, address, limit)
		if err != nil {
			return nil, err
		}
		c.ioTimeout.Store(int64(limit))
		dialled.Store(c)
		return c, nil
	})

	last := dialled.Load()
	switch {
	case last == nil:
	case err == nil:
		last.ioTimeout.Store(0)
		s.setClientConn(last, conn)
	default:
		_ = last.Close() // after some errors, clients do not close the socket
		return conn, last.asTimeoutError(err)
	}
	return conn, err
}

func (s *Set) setClientConn(c *socket, owner io.Closer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.clientConnBySocket[c]; open {
		s.clientConnBySocket[c] = owner
	}
}

// Close runs goodbye, which closes the client, and then closes all sockets. If the client waits for a silent server,
// Close does so after half a second, and returns nil.
func (s *Set) Close(goodbye func() error) (err error) {
	done := make(chan error, 1)
	go func() { done <- goodbye() }()

	limit := time.NewTimer(clientCloseTimeout)
	defer limit.Stop()
	select {
	case err = <-done:
	case <-limit.C:
	}

	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, c := range s.openSockets() {
		_ = c.Close()
	}
	return err
}

func (s *Set) openSockets() []*socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.clientConnBySocket))
}

// socket is a connection that notes how long it has been waiting for its server.
type socket struct {
	net.Conn

	set         *Set
	stallTimer  *time.Timer  // reports a wait; see [Set.Watch]
	ioTimeout   atomic.Int64 // a duration: how long one read or write may take; 0: no limit
	ioStartedAt atomic.Int64 // a monotonicTime: when the current read or write began; 0 if there is no such call
	hasWritten  atomic.Bool  // something was written, so what is read is an answer
	timedOut    atomic.Bool  // the socket was closed because the server did not answer
}

func (s *Set) newSocket(conn net.Conn) *socket {
	c := &socket{Conn: conn, set: s}
	c.stallTimer = time.AfterFunc(time.Hour, func() { (&Wait{socket: c, began: monotonicTime(c.ioStartedAt.Load())}).reportIfPending() })
	c.stallTimer.Stop()
	return c
}

// Read implements [net.Conn].
func (c *socket) Read(b []byte) (int, error) {
	n, err := c.timedIO(c.Conn.Read, b)
	if n > 0 && c.hasWritten.Load() {
		c.set.lastReplyAt.Store(int64(monotonicNow()))
	}
	return n, err
}

// Write implements [net.Conn].
func (c *socket) Write(b []byte) (int, error) {
	c.hasWritten.Store(true)
	return c.timedIO(c.Conn.Write, b)
}

func (c *socket) timedIO(readOrWrite func([]byte) (int, error), b []byte) (int, error) {
	if limit := c.ioTimeout.Load(); limit > 0 {
		defer time.AfterFunc(time.Duration(limit), c.closeOnTimeout).Stop()
	} else if w := c.set.stallWatcher.Load(); w != nil {
		c.ioStartedAt.Store(int64(monotonicNow()))
		defer c.ioStartedAt.Store(0)
		c.stallTimer.Reset(w.threshold)
		defer c.stallTimer.Stop()
	}
	n, err := readOrWrite(b)
	return n, c.asTimeoutError(err)
}

// closeOnTimeout closes the socket because its server has not replied in time.
func (c *socket) closeOnTimeout() {
	c.timedOut.Store(true)
	_ = c.Close()
}

// IsSilent reports whether conn is a socket that was closed because its server did not answer.
func IsSilent(conn net.Conn) bool {
	c, ok := conn.(*socket)
	return ok && c.timedOut.Load()
}

// asTimeoutError replaces an error that closeOnTimeout has caused with a timeout.
func (c *socket) asTimeoutError(err error) error {
	if err == nil || !c.timedOut.Load() {
		return err
	}
	return &net.OpError{Op: "read", Net: c.RemoteAddr().Network(), Addr: c.RemoteAddr(), Err: os.ErrDeadlineExceeded}
}

// Close implements [net.Conn]. It returns nil if the socket is closed already.
func (c *socket) Close() error {
	c.set.mu.Lock()
	_, open := c.set.clientConnBySocket[c]
	delete(c.set.clientConnBySocket, c)
	c.set.mu.Unlock()

	if !open {
		return nil
	}
	return c.Conn.Close()
}

// SyscallConn implements [syscall.Conn], with which the client of MySQL notices that a server has closed an idle socket.
func (c *socket) SyscallConn() (syscall.RawConn, error) {
	raw, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return raw.SyscallConn()
}
