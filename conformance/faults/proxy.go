package faults

import (
	"errors"
	"io"
	"net"
	"sync"
)

// Direction is the direction of a message.
type Direction uint8

// A message travels in one of these directions.
const (
	ToServer Direction = 1
	ToClient Direction = 2
)

// Message contains the bytes that the proxy received from one side in a single read. When the
// client and server take turns, this is usually one request or reply, although a long one may span
// several messages. Data is valid only until the function passed to [Proxy.Handle] returns.
type Message struct {
	Direction Direction
	N         int // counts the messages in this direction since [Proxy.Handle], starting at 1
	Data      []byte
}

// Fault specifies what happens to a message.
type Fault uint8

// The faults that can be applied to a message.
const (
	Pass      Fault = 0 // the message arrives
	CutBefore Fault = 1 // the connection breaks before any of the message arrives
	CutWithin Fault = 2 // the connection breaks after half of the message arrives
	CutAfter  Fault = 3 // the connection breaks after the whole message arrives
	Stall     Fault = 4 // nothing more arrives, but the connection stays open until [Proxy.Cut] or [Proxy.Close]
)

// Proxy forwards client connections to a server and can cut them, stall them, or make them hang.
// It's safe for concurrent use.
type Proxy struct {
	listener   net.Listener
	target     string
	goroutines sync.WaitGroup

	mu            sync.Mutex
	closed        bool
	connPairs     map[*connPair]struct{}
	faultFor      func(Message) Fault
	messageCounts [ToClient + 1]int
	roundTrips    int

	newConnsSilenced silencedDirections // the directions in which new connections hang
	deliverCalled    chan struct{}      // closed and replaced by Deliver
}

// connPair is a client's connection to the proxy and the proxy's matching connection to the server.
type connPair struct {
	client, server                net.Conn
	serverSentLast, faultInjected bool               // protected by Proxy.mu
	silenced                      silencedDirections // protected by Proxy.mu
	closeOnce                     sync.Once
	closed                        chan struct{}
}

// NewProxy returns a proxy that listens on a free local port and forwards to target, the server's
// host and port. You must call [Proxy.Close] when you're done.
func NewProxy(target string) (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // Listen does not block
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: l, target: target, connPairs: map[*connPair]struct{}{}, deliverCalled: make(chan struct{})}
	p.goroutines.Go(p.accept)
	return p, nil
}

// Addr returns the address that clients should connect to.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Handle makes the proxy call f for every subsequent message and apply the fault it returns. Calls
// to f are never concurrent. If f is nil, all messages are delivered.
func (p *Proxy) Handle(f func(Message) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faultFor, p.messageCounts = f, [ToClient + 1]int{}
}

// RoundTrips returns the number of round trips since the proxy was created. A round trip begins
// when a client sends its first message, or the first one after a reply.
func (p *Proxy) RoundTrips() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.roundTrips
}

// Cut breaks all currently open connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.connPairs {
		l.close()
	}
}

// Close stops the proxy, breaks all connections, and waits for them to end.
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
	server, err := net.Dial("tcp", p.target) //nolint:noctx // Close does not wait for long on a local server
	if err != nil {
		_ = client.Close()
		return
	}
	l := &connPair{client: client, server: server, serverSentLast: true, closed: make(chan struct{})}
	p.mu.Lock()
	p.connPairs[l] = struct{}{}
	l.silenced = p.newConnsSilenced
	if p.closed {
		l.close()
	}
	p.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { p.forward(l, ToServer, client, server) })
	both.Go(func() { p.forward(l, ToClient, server, client) })
	both.Wait()
	p.mu.Lock()
	delete(p.connPairs, l)
	p.mu.Unlock()
}

// forward relays one side's messages until either connection closes.
func (p *Proxy) forward(l *connPair, d Direction, from io.Reader, to io.Writer) {
	defer l.close()
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		if !p.waitWhileSilenced(l, d) {
			return
		}
		if n > 0 && !p.forwardMessage(l, Message{Direction: d, Data: buffer[:n]}, to) || err != nil {
			return
		}
	}
}

func (p *Proxy) forwardMessage(l *connPair, m Message, to io.Writer) bool {
	fault := p.decideFault(l, &m)
	data := m.Data
	switch fault {
	case CutBefore:
		return false
	case CutWithin:
		data = data[:len(data)/2]
	case Stall:
		<-l.closed
		return false
	case Pass, CutAfter:
	}
	_, err := to.Write(data)
	return err == nil && fault == Pass
}

func (p *Proxy) decideFault(l *connPair, m *Message) Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.Direction == ToServer && l.serverSentLast {
		p.roundTrips++
	}
	l.serverSentLast = m.Direction == ToClient
	p.messageCounts[m.Direction]++
	m.N = p.messageCounts[m.Direction]
	if l.faultInjected {
		return CutBefore
	}
	fault := Pass
	if p.faultFor != nil {
		fault = p.faultFor(*m)
	}
	l.faultInjected = fault != Pass
	return fault
}

func (l *connPair) close() {
	l.closeOnce.Do(func() {
		close(l.closed)
		_ = l.client.Close()
		_ = l.server.Close()
	})
}
