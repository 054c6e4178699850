package tests_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// TestCallReturnsWhileItsConnectionIsStalled stalls the connection at each message of a call, and
// cancels the context of the call. The connection stays stalled until the call has returned.
func TestCallReturnsWhileItsConnectionIsStalled(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		ways := []server{s}
		if !s.isMySQL() {
			ways = drivers("postgres")
		}
		for _, way := range ways {
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
				if way.driver == "postgres" && g == idem.ExactlyOnce {
					continue // lib/pq ignores the context in the statements of the function too, and the call waits for the function
				}
				t.Run(way.driver+"/"+g.String(), func(t *testing.T) {
					t.Parallel()
					c := &brokenConnFixture{server: way, guarantee: g, shared: way.open(t)}
					b, p := c.through(t, c.shared)
					op := stores.Operation(t, "stalls", b.Store, g)
					for n, hit := 1, true; hit; n++ {
						hit = stallAt(t, c, b, p, op, n)
					}
				})
			}
		}
	})
}

// stallAt makes a call, and stalls the connection at message n to the server. It returns false if
// the call sends fewer messages.
func stallAt(t *testing.T, c *brokenConnFixture, b *testStore, p *faults.Proxy, op *idem.Operation, n int) (hit bool) {
	t.Helper()
	p.Handle(nil)
	warm := fmt.Sprint("warm ", n)
	if _, err := idem.Execute(t.Context(), warm, c.effect(b, warm), idem.On(op)); err != nil {
		t.Fatalf("without a stall: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stalled, returned := make(chan struct{}), make(chan struct{})
	p.Handle(func(m faults.Message) faults.Fault {
		if m.Direction != faults.ToServer || m.N < n {
			return faults.Pass
		}
		if m.N == n {
			close(stalled)
			cancel()
		}
		return faults.Stall
	})
	key := fmt.Sprint("key ", n)
	go func() {
		defer close(returned)
		_, _ = idem.Execute(ctx, key, c.effect(b, key), idem.On(op))
	}()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Errorf("message %d: the call has not returned after a minute", n)
	}
	p.Cut()
	<-returned
	select {
	case <-stalled:
		return true
	default:
		return false
	}
}
