package sqlconn

import (
	"net"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/driverkit/sockets"
	"github.com/idem-go/idem/internal/driverkit/sqldial"
	"github.com/idem-go/idem/internal/testenv"
)

// A real socket can't be used in a bubble, so this test waits for two session checks.
func TestSilentSocketIsClosedOnceItsStatementIsNoLongerRunning(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()

	s := &fakeServer{t: t}
	s.set(serverState{sessions: func(sample int64) []Session { return []Session{{SameUser: true, Idle: sample > 2}} }})
	config := s.config(1)
	config.Dialer = &sqldial.Dialer{Connector: s, Sockets: new(sockets.Set), AskAfter: time.Millisecond, Timeout: time.Hour}
	NewPool(config)

	socket, err := config.Dialer.Sockets.Dial(t.Context(), "tcp", listener.Addr().String(), time.Minute)
	testenv.Must(t, err)
	defer socket.Close()
	giveUp := time.AfterFunc(time.Minute, func() { _ = socket.Close() })
	_, err = socket.Read(make([]byte, 1))
	if inTime := giveUp.Stop(); err == nil || !inTime || s.samples.Load() < 4 {
		t.Errorf("got %v after %d samples, from the watchdog: %t; want it to close the socket after its second check", err, s.samples.Load(), inTime)
	}
}
