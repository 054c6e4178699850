// Package network puts a proxy between a client and each server that it dials.
package network

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
)

// Network is a conformance.Network for clients that take a function for dialing. It may be used
// concurrently.
type Network struct {
	mu       sync.Mutex
	proxies  map[string]*faults.Proxy // by the address of the server
	silenced []faults.Direction       // for servers that are first dialed after SilenceAll
	closed   bool
}

// New returns a network that is closed when the test ends.
func New(tb testing.TB) *Network {
	tb.Helper()
	n := &Network{proxies: map[string]*faults.Proxy{}}
	tb.Cleanup(n.Close)
	return n
}

// DialContext connects to a server through its proxy.
func (n *Network) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	proxy, err := n.proxyOf(addr)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, proxy.Addr())
}

func (n *Network) proxyOf(addr string) (*faults.Proxy, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, net.ErrClosed
	}
	if n.proxies[addr] == nil {
		proxy, err := faults.NewProxy(addr)
		if err != nil {
			return nil, err
		}
		proxy.SilenceAll(n.silenced...)
		n.proxies[addr] = proxy
	}
	return n.proxies[addr], nil
}

// Silence calls [faults.Proxy.Silence] for all servers.
func (n *Network) Silence(directions ...faults.Direction) {
	n.each(func(p *faults.Proxy) { p.Silence(directions...) })
}

// SilenceAll calls [faults.Proxy.SilenceAll] for all servers. That includes servers that are dialed
// later, because a cluster's client may not connect to a node until it needs one of that node's
// keys.
func (n *Network) SilenceAll(directions ...faults.Direction) {
	n.mu.Lock()
	n.silenced = append(n.silenced, directions...)
	n.mu.Unlock()
	n.each(func(p *faults.Proxy) { p.SilenceAll(directions...) })
}

// Deliver calls [faults.Proxy.Deliver] for all servers.
func (n *Network) Deliver() {
	n.mu.Lock()
	n.silenced = nil
	n.mu.Unlock()
	n.each((*faults.Proxy).Deliver)
}

// Cut calls [faults.Proxy.Cut] for all servers.
func (n *Network) Cut() { n.each(func(p *faults.Proxy) { p.Cut() }) }

// Close breaks all connections, and refuses new ones.
func (n *Network) Close() {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.each(func(p *faults.Proxy) { _ = p.Close() })
}

func (n *Network) each(f func(*faults.Proxy)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.proxies {
		f(p)
	}
}
