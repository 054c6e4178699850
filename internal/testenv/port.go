package testenv

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// These constants define the range of ports that [Port] returns. The ports are below the range that
// operating systems use for outgoing connections. A Redis cluster node also uses its port plus
// 10,000, which is below that range too.
const (
	firstPort = 20_000
	ports     = 2_700
)

// Port returns a TCP port of 127.0.0.1 on which the test may start a server, several times if
// necessary. Until the test ends, no other caller of Port gets it, in any process.
func Port(tb testing.TB) int {
	tb.Helper()

	var config net.ListenConfig

	for _, offset := range rand.Perm(ports) {
		port := firstPort + offset

		// The UDP port with the same number serves as a lock: it keeps other callers of Port from
		// choosing this port.
		claim, err := config.ListenPacket(tb.Context(), "udp4", loopback(port))
		if err != nil {
			continue
		}

		if l, err := config.Listen(tb.Context(), "tcp4", loopback(port)); err != nil || l.Close() != nil {
			_ = claim.Close()

			continue
		}

		tb.Cleanup(func() { _ = claim.Close() })

		return port
	}

	tb.Fatal("testenv: no port is free")

	return 0
}

// Address returns 127.0.0.1 with a new [Port].
func Address(tb testing.TB) string {
	tb.Helper()

	return loopback(Port(tb))
}

// Nobody is an address on which no server listens.
const Nobody = "127.0.0.1:1"

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
