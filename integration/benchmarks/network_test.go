package benchmarks_test

import (
	"net"
	"regexp"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/idem-go/idem/internal/base/tcpproxy"
	"github.com/idem-go/idem/internal/testenv"
)

// delayed returns an address (or data source name) that leads to the same server, through a
// simulated network. trip is the time for a round trip.
func delayed(b *testing.B, dsn string, trip time.Duration) string {
	b.Helper()
	if trip == 0 {
		return dsn
	}
	return proxied(b, dsn, func(client, server net.Conn) {
		go forward(server, client, trip/2)
		forward(client, server, trip/2)
	})
}

// proxied returns an address (or data source name) that leads to the same server through a proxy.
// link copies data between a client and the server until their connection ends.
func proxied(b *testing.B, dsn string, link func(client, server net.Conn)) string {
	b.Helper()
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	proxy, err := tcpproxy.Start(address.FindString(dsn), func(l *tcpproxy.Link) { link(l.Client, l.Server) })
	testenv.Must(b, err)
	b.Cleanup(func() { _ = proxy.Close() })
	return address.ReplaceAllString(dsn, proxy.Addr())
}

// forward copies data from one connection to the other, after a delay. When one of them is closed,
// it closes the other.
func forward(to, from net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		buf := make([]byte, 64<<10)
		for {
			n, err := from.Read(buf)
			packets <- packet{slices.Clone(buf[:n]), time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for p := range packets {
		sleepUntil(p.due)
		if _, err := to.Write(p.data); err != nil {
			break
		}
	}
	_, _ = to.Close(), from.Close()
	for range packets { // read the rest, so that the reader can end
	}
}

// sleepUntil lets the kernel wait. In an idle process, the timers of Go would round a short pause
// up to a millisecond.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		pause := unix.NsecToTimeval(left.Nanoseconds())
		_, _ = unix.Select(0, nil, nil, nil, &pause) // a signal ends it early
	}
}
