// Package tcpproxy accepts, tracks, and cuts the connections of a test's proxy. What happens to their
// bytes is up to the function that you pass to [Start].
package tcpproxy

import (
	"errors"
	"io"
	"iter"
	"net"
	"sync"
)

// Proxy connects each client to a server. It's safe for concurrent use.
type Proxy struct {
	listener   net.Listener
	relay      func(*Link)
	goroutines sync.WaitGroup

	mu     sync.Mutex
	target string
	links  map[*Link]struct{}
	closed bool
}

// Start listens on a free local port. For each client, it connects to target, calls relay in a new
// goroutine, and cuts the link when relay returns. relay must return once its link is cut.
func Start(target string, relay func(*Link)) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // Listen does not block
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: listener, relay: relay, target: target, links: map[*Link]struct{}{}}
	p.goroutines.Go(p.accept)
	return p, nil
}

// Addr returns the address that clients should connect to.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Redirect sends new connections to another server and leaves open ones alone, as a load balancer
// or a DNS name does.
func (p *Proxy) Redirect(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// Cut breaks all open links.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.Cut()
	}
}

// Close stops listening, breaks all links, and waits for their relay functions to return.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()

	err := p.listener.Close()
	p.Cut()
	p.goroutines.Wait()
	return err
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			p.goroutines.Go(func() { p.serve(client) })
		}
	}
}

func (p *Proxy) serve(client net.Conn) {
	p.mu.Lock()
	target := p.target
	p.mu.Unlock()

	server, err := net.Dial("tcp", target) //nolint:noctx // Close does not wait for long on a local server
	if err != nil {
		_ = client.Close()
		return
	}
	l := &Link{Client: client, Server: server, done: make(chan struct{})}
	defer l.Cut()

	if p.track(l) {
		defer p.forget(l)
		p.relay(l)
	}
}

// track returns false if the proxy was closed while l was connecting.
func (p *Proxy) track(l *Link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.links[l] = struct{}{}
	}
	return !p.closed
}

func (p *Proxy) forget(l *Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

// Link is a client's connection to the proxy and the proxy's matching connection to the server.
type Link struct {
	Client, Server net.Conn

	cutOnce sync.Once
	done    chan struct{}
}

// Cut closes both connections.
func (l *Link) Cut() {
	l.cutOnce.Do(func() {
		close(l.done)
		_ = l.Client.Close()
		_ = l.Server.Close()
	})
}

// Done returns a channel that's closed when the link is cut.
func (l *Link) Done() <-chan struct{} { return l.done }

// Messages yields the bytes of each read until one fails. They're valid only until the next read.
func Messages(from io.Reader) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if n > 0 && !yield(buffer[:n]) || err != nil {
				return
			}
		}
	}
}
