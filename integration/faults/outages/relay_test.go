package outages_test

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/idem-go/idem/internal/base/tcpproxy"
	"github.com/idem-go/idem/internal/testenv"
)

// relay forwards connections to a server. It can delay what clients send, and counts their
// connections.
type relay struct {
	addr string

	mu      sync.Mutex
	open    map[net.Conn]bool // the connections of clients, except cancel requests; true: it was open when the count began
	counted connectionCount
	delayed func(net.Conn) bool // nil: nothing is delayed
	resumed chan struct{}
}

type connectionCount struct {
	closed int // of those that were open when the count began
	most   int // that were open at a time
}

func newRelay(t *testing.T, target string) *relay {
	t.Helper()
	r := &relay{open: map[net.Conn]bool{}}
	proxy, err := tcpproxy.Start(target, r.serve)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	r.addr = proxy.Addr()
	return r
}

func (r *relay) serve(l *tcpproxy.Link) {
	go func() {
		_, _ = io.Copy(l.Client, l.Server)
		_ = l.Client.Close()
	}()

	// Reading goes on during a delay, so that a connection counts only until its client closes it.
	messages := make(chan []byte, 1024)
	go r.read(l.Client, messages)
	for message := range messages {
		r.awaitDelivery(l)
		_, _ = l.Server.Write(message)
	}
}

func (r *relay) read(client net.Conn, messages chan<- []byte) {
	defer close(messages)
	defer r.remove(client)
	first := true
	for message := range tcpproxy.Messages(client) {
		if first && !isCancelRequest(message) {
			r.add(client)
		}
		first = false
		messages <- bytes.Clone(message)
	}
}

func isCancelRequest(message []byte) bool {
	return len(message) >= 8 && bytes.Equal(message[4:8], []byte{0x04, 0xd2, 0x16, 0x2e})
}

func (r *relay) add(client net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[client] = false
	r.counted.most = max(r.counted.most, len(r.open))
}

func (r *relay) remove(client net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[client] {
		r.counted.closed++
	}
	delete(r.open, client)
}

func (r *relay) beginCount() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counted = connectionCount{}
	for client := range r.open {
		r.open[client] = true
	}
}

func (r *relay) count() connectionCount {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counted
}

// delay holds back what the open connections send, and if all is true also what new ones send.
func (r *relay) delay(all bool) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	resumed := make(chan struct{})
	r.resumed = resumed
	r.delayed = func(client net.Conn) bool { return all || r.open[client] }
	return func() { close(resumed) }
}

func (r *relay) awaitDelivery(l *tcpproxy.Link) {
	r.mu.Lock()
	delayed, resumed := r.delayed != nil && r.delayed(l.Client), r.resumed
	r.mu.Unlock()
	if delayed {
		select {
		case <-resumed:
		case <-l.Done():
		}
	}
}
