package latecall

import (
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/conformance/faults"
)

// callersPatience is how long a call may retry during an outage. Without a deadline, it could wait
// a minute for a server.
const callersPatience = shortestLease / 4

// WireFault is a fault on the network between a client and its server.
type WireFault struct {
	Name string

	direction faults.Direction // of the message that's struck
	lasts     bool             // every later message is lost too, until the call returns
	delays    bool             // the caller times out, and the message arrives only after the call returns
}

// WireFaults lists the ways in which a request can fail, lose its reply, or time out.
var WireFaults = []WireFault{
	{Name: "request is lost", direction: faults.ToServer},
	{Name: "reply is lost", direction: faults.ToClient},
	{Name: "outage begins with the reply", direction: faults.ToClient, lasts: true},
	{Name: "outage begins with the request", direction: faults.ToServer, lasts: true},
	{Name: "request is late", direction: faults.ToServer, delays: true},
	{Name: "reply is late", direction: faults.ToClient, delays: true},
}

// On returns the fault for a client that connects through proxy.
func (f WireFault) On(proxy *faults.Proxy) Fault {
	return func(n int, leave func()) func() bool {
		var struck atomic.Bool
		healed := make(chan struct{})
		proxy.Handle(func(m faults.Message) faults.Fault {
			if m.Direction != f.direction || m.N != n {
				if f.lasts && struck.Load() {
					return faults.CutBefore
				}
				return faults.Pass
			}

			struck.Store(true)
			switch {
			case f.delays:
				leave()
				<-healed
				return faults.Pass
			case f.lasts:
				time.AfterFunc(callersPatience, leave)
			}
			return faults.CutBefore
		})

		return func() bool {
			close(healed)
			proxy.Handle(nil)
			return struck.Load()
		}
	}
}
