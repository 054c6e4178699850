// Package sockets owns the network connections of a store, so that the store can end them whatever its client does.
// Closing a socket sends no cancel request, so it never makes a server give up waiting for its standby.
package sockets

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// closeWait is how long a client may take to say goodbye to its server.
const closeWait = 500 * time.Millisecond

// Set contains the open sockets of one store. The zero value is empty. It may be used concurrently.
type Set struct {
	mu     sync.Mutex
	open   map[*socket]struct{}
	closed bool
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
	conn, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if s.open == nil {
		s.open = map[*socket]struct{}{}
	}
	c := &socket{Conn: conn, set: s}
	s.open[c] = struct{}{}
	return c, nil
}

// Handshake runs connect, and closes its sockets if a server is silent for the limit. It then returns a timeout,
// whatever the client has made of it. Sockets that are dialled after connect has returned, such as those for cancel
// requests, keep the limit.
func (s *Set) Handshake(limit time.Duration, connect func(DialFunc) error) error {
	var dialled atomic.Pointer[socket]
	err := connect(func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := s.dial(ctx, network, address, limit)
		if err != nil {
			return nil, err
		}
		c.limit.Store(int64(limit))
		dialled.Store(c)
		return c, nil
	})

	last := dialled.Load()
	switch {
	case last == nil:
	case err == nil:
		last.limit.Store(0)
	default:
		_ = last.Close() // clients forget it after some errors
		return last.explain(err)
	}
	return err
}

// Close runs goodbye, which closes the client, and then closes all sockets. If the client waits for a silent server,
// Close does so after half a second, and returns nil.
func (s *Set) Close(goodbye func() error) (err error) {
	done := make(chan error, 1)
	go func() { done <- goodbye() }()

	limit := time.NewTimer(closeWait)
	defer limit.Stop()
	select {
	case err = <-done:
	case <-limit.C:
	}

	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, c := range s.all() {
		_ = c.Close()
	}
	return err
}

func (s *Set) all() []*socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.open))
}

// moment is a time on the monotonic clock, as the duration since the program began. It is never 0.
type moment = time.Duration

var programStart = time.Now().Add(-time.Second)

func now() moment { return time.Since(programStart) }

// socket is a connection that notes how long it has been waiting for its server.
type socket struct {
	net.Conn

	set     *Set
	limit   atomic.Int64 // a duration: how long one read or write may take; 0: no limit
	asked   atomic.Int64 // a moment: when the last write began
	waiting atomic.Int64 // a moment: when the current read or write began; 0: there is none
	silent  atomic.Bool  // the socket was closed because the server did not answer
}

// Read implements [net.Conn].
func (c *socket) Read(b []byte) (int, error) { return c.transfer(now(), c.Conn.Read, b) }

// Write implements [net.Conn].
func (c *socket) Write(b []byte) (int, error) {
	began := now()
	c.asked.Store(int64(began))
	return c.transfer(began, c.Conn.Write, b)
}

func (c *socket) transfer(began moment, readOrWrite func([]byte) (int, error), b []byte) (int, error) {
	if limit := c.limit.Load(); limit > 0 {
		defer time.AfterFunc(time.Duration(limit), c.giveUp).Stop()
	}
	c.waiting.Store(int64(began))
	n, err := readOrWrite(b)
	c.waiting.Store(0)
	return n, c.explain(err)
}

// giveUp closes the socket of a silent server.
func (c *socket) giveUp() {
	c.silent.Store(true)
	_ = c.Close()
}

// IsSilent reports whether conn is a socket that was closed because its server did not answer.
func IsSilent(conn net.Conn) bool {
	c, ok := conn.(*socket)
	return ok && c.silent.Load()
}

// explain replaces an error that giveUp has caused with a timeout.
func (c *socket) explain(err error) error {
	if err == nil || !c.silent.Load() {
		return err
	}
	return &net.OpError{Op: "read", Net: c.RemoteAddr().Network(), Addr: c.RemoteAddr(), Err: os.ErrDeadlineExceeded}
}

// Close implements [net.Conn]. It returns nil if the socket is closed already.
func (c *socket) Close() error {
	c.set.mu.Lock()
	_, open := c.set.open[c]
	delete(c.set.open, c)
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
