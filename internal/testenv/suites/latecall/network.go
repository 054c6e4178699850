package latecall

import (
	"net"
	"sync"
	"testing"

	"github.com/idem-go/idem/internal/base/tcpproxy"
	"github.com/idem-go/idem/internal/testenv"
)

// Delay is a way for a request to be late.
type Delay struct {
	Name string

	hangs        bool // the client's connection stays open, and the engine gives up on the attempt
	neverArrives bool // the connection breaks in the end, while the abandoned attempt still waits for its reply
}

// BrokenConnection makes the client's request fail immediately, although it's still on its way to
// the server.
var BrokenConnection = Delay{Name: "connection breaks and request arrives later"}

// Delays lists every way. Those that hang need a client whose requests don't share a connection.
var Delays = []Delay{
	BrokenConnection,
	{Name: "request hangs and arrives later", hangs: true},
	{Name: "request hangs and fails later", hangs: true, neverArrives: true},
}

// Network forwards connections to a server. Unlike a faults.Proxy, it can hold back one request
// while later ones overtake it.
type Network struct {
	Addr string // where clients connect

	mu       sync.Mutex
	incident *incident // nil while every request passes
}

// incident loses one request and holds back another. It numbers the requests from 1.
type incident struct {
	Delay

	lost, late int
	requests   int // guarded by Network.mu

	hung    chan struct{} // receives one value when the late request starts to hang
	deliver chan struct{} // closed to let the late request go on
	handled chan struct{} // closed once the server responded to the late request, or its connection ended
}

// NewNetwork returns a network that leads to the server at target.
func NewNetwork(t *testing.T, target string) *Network {
	t.Helper()

	n := new(Network)
	proxy, err := tcpproxy.Start(target, n.relay)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	n.Addr = proxy.Addr()
	return n
}

// begin starts an incident. If lost is 0, no request is lost.
func (n *Network) begin(d Delay, lost, late int) *incident {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.incident = &incident{
		Delay: d, lost: lost, late: late,
		hung: make(chan struct{}, 1), deliver: make(chan struct{}), handled: make(chan struct{}),
	}
	return n.incident
}

// spareLaterRequests lets all further requests pass, and reports whether the incident is holding
// one back.
func (n *Network) spareLaterRequests(i *incident) (held bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.incident = nil
	return i.requests >= i.late
}

// countRequest returns the current incident and the request's number in it, or nil.
func (n *Network) countRequest() (i *incident, number int) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.incident == nil {
		return nil, 0
	}
	n.incident.requests++
	return n.incident, n.incident.requests
}

func (n *Network) relay(l *tcpproxy.Link) {
	replied := make(chan struct{}, 1)
	go forwardReplies(l, replied)

	for request := range tcpproxy.Messages(l.Client) {
		switch i, number := n.countRequest(); {
		case i == nil, number != i.lost && number != i.late:
			_, _ = l.Server.Write(request)
		case number == i.lost:
			return
		default:
			i.holdBack(request, l.Client, l.Server, replied)
		}
	}
}

// forwardReplies signals each reply on replied, and closes that channel when the server's
// connection ends.
func forwardReplies(l *tcpproxy.Link, replied chan<- struct{}) {
	defer close(replied)
	defer func() { _ = l.Client.Close() }()

	for reply := range tcpproxy.Messages(l.Server) {
		select {
		case replied <- struct{}{}:
		default:
		}
		_, _ = l.Client.Write(reply)
	}
}

func (i *incident) holdBack(request []byte, client, server net.Conn, replied <-chan struct{}) {
	defer close(i.handled)

	if i.hangs {
		i.hung <- struct{}{}
	} else {
		_ = client.Close()
	}
	<-i.deliver
	if i.neverArrives {
		_ = client.Close()
		return
	}

	select {
	case <-replied: // an earlier request's reply
	default:
	}
	_, _ = server.Write(request)
	// Some messages have no reply, so let the server see that the client left.
	if tcp, ok := server.(*net.TCPConn); ok && !i.hangs {
		_ = tcp.CloseWrite()
	}
	<-replied
}
