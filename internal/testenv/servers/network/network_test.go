package network_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/network"
)

func TestSilenceAllAppliesToServersThatAreDialedLater(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()

	n := network.New(t)
	n.SilenceAll(faults.ToServer)
	client, err := n.DialContext(t.Context(), "tcp", listener.Addr().String())
	testenv.Must(t, err)
	defer client.Close()
	_, err = io.WriteString(client, "x")
	testenv.Must(t, err)

	server, err := listener.Accept()
	testenv.Must(t, err)
	defer server.Close()
	testenv.Must(t, server.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("during the silence, the server's read returned %v; want a timeout", err)
	}

	n.Deliver()
	testenv.Must(t, server.SetReadDeadline(time.Time{}))
	_, err = server.Read(make([]byte, 1))
	testenv.Must(t, err)
}
