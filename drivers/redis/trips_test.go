package idemredis_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// tripCountingConn counts a round trip whenever the client sends a script after the server spoke
// last, so a pipeline counts once.
type tripCountingConn struct {
	net.Conn

	trips   *atomic.Int64
	waiting atomic.Bool
}

func (c *tripCountingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("\r\nEVAL")) && !c.waiting.Swap(true) {
		c.trips.Add(1)
	}
	return c.Conn.Write(b)
}

func (c *tripCountingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.waiting.Store(false)
	return n, err
}

func TestRoundTripsOfAPayment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		steps         []string
		first, replay int64
	}{
		"without steps":  {first: 2, replay: 1},
		"with two steps": {steps: paymentSteps, first: 6, replay: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var trips atomic.Int64
			o := spawn(t).options() // on a server with many keys, the first calls also scan for old records
			o.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
				conn, err := d.DialContext(ctx, "tcp", addr)
				return &tripCountingConn{Conn: conn, trips: &trips}, err
			}
			op := stores.Operation(t, "payments", setupOn(t, dial(t, o)).Store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
			pay, err := idem.Wrap(op, "charge", idem.KeyOf(strconv.Itoa), func(ctx context.Context, cents int) (int, error) {
				for _, step := range c.steps {
					if _, err := idem.Step(ctx, step, func(context.Context) (int, error) { return cents, nil }); err != nil {
						return 0, err
					}
				}
				return cents, nil
			}, idem.UntilDone())
			testenv.Must(t, err)
			tripsOf := func(cents int) int64 {
				trips.Store(0)
				testenv.Must(t, testenv.ErrorOf(pay(t.Context(), cents)))
				return trips.Load()
			}

			// The first call loads the scripts. Later ones can be split in transit, or can
			// coincide with a background request, so the cheapest counts.
			first, replay := tripsOf(0), tripsOf(0)
			for cents := 1; cents <= 5; cents++ {
				first, replay = min(first, tripsOf(cents)), min(replay, tripsOf(cents))
			}
			if first != c.first || replay != c.replay {
				t.Errorf("a first call takes %d round trips and its replay %d, want %d and %d", first, replay, c.first, c.replay)
			}
		})
	}
}
