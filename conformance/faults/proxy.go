package faults

import (
	"io"
	"sync"

	"github.com/idem-go/idem/internal/base/tcpproxy"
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
	tcp *tcpproxy.Proxy

	mu            sync.Mutex
	connPairs     map[*connPair]struct{}
	faultFor      func(Message) Fault
	messageCounts [ToClient + 1]int
	roundTrips    int

	newConnsSilenced silencedDirections // the directions in which new connections hang
	deliverCalled    chan struct{}      // closed and replaced by Deliver
}

// connPair adds the faults' state to a link. That state is protected by Proxy.mu.
type connPair struct {
	*tcpproxy.Link

	serverSentLast, faultInjected bool
	silenced                      silencedDirections
}

// NewProxy returns a proxy that listens on a free local port and forwards to target, the server's
// host and port. You must call [Proxy.Close] when you're done.
func NewProxy(target string) (*Proxy, error) {
	p := &Proxy{connPairs: map[*connPair]struct{}{}, deliverCalled: make(chan struct{})}
	var err error
	if p.tcp, err = tcpproxy.Start(target, p.relay); err != nil {
		return nil, err
	}
	return p, nil
}

// Addr returns the address that clients should connect to.
func (p *Proxy) Addr() string { return p.tcp.Addr() }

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
func (p *Proxy) Cut() { p.tcp.Cut() }

// Close stops the proxy, breaks all connections, and waits for them to end.
func (p *Proxy) Close() error { return p.tcp.Close() }

func (p *Proxy) relay(link *tcpproxy.Link) {
	p.mu.Lock()
	l := &connPair{Link: link, serverSentLast: true, silenced: p.newConnsSilenced}
	p.connPairs[l] = struct{}{}
	p.mu.Unlock()

	var both sync.WaitGroup
	both.Go(func() { p.forward(l, ToServer, l.Client, l.Server) })
	both.Go(func() { p.forward(l, ToClient, l.Server, l.Client) })
	both.Wait()

	p.mu.Lock()
	delete(p.connPairs, l)
	p.mu.Unlock()
}

// forward relays one side's messages until either connection closes.
func (p *Proxy) forward(l *connPair, d Direction, from io.Reader, to io.Writer) {
	defer l.Cut()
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
		<-l.Done()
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
