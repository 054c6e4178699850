package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// TestGuaranteesHoldWhenConnectionsBreak breaks the connection before, in the middle of and after
// each message of a call, in both directions. That includes the COMMIT. The result of the call must
// match the database, and the number of effects must match the guarantee.
func TestGuaranteesHoldWhenConnectionsBreak(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault at each point")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		ways := []server{s}
		if !s.isMySQL() {
			ways = drivers("postgres")
		}
		for _, way := range ways {
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
				t.Run(way.driver+"/"+g.String(), func(t *testing.T) {
					t.Parallel()
					c := &brokenConnFixture{server: way, guarantee: g, shared: way.open(t)}
					for _, d := range []faults.Direction{faults.ToServer, faults.ToClient} {
						for _, f := range []faults.Fault{faults.CutBefore, faults.CutWithin, faults.CutAfter} {
							c.everywhere(t, d, f)
						}
					}
					if c.cuts < 10 {
						t.Errorf("only %d connections were cut", c.cuts)
					}
				})
			}
		}
	})
}

// brokenConnFixture is the setup of a test that breaks connections: a server, a table and a
// guarantee.
type brokenConnFixture struct {
	server

	guarantee idem.Guarantee
	shared    *testStore
	cuts      int
}

// everywhere makes calls, and breaks the connection at the first message, then at the second, and
// so on, until a call has no more messages.
func (c *brokenConnFixture) everywhere(t *testing.T, d faults.Direction, f faults.Fault) {
	t.Helper()
	b, p := c.through(t, c.shared)
	op := c.operation(t, b, cutCallLease)
	direct := c.operation(t, c.shared, nextCallLease)
	for n := 1; ; n++ {
		warm := fmt.Sprintf("warm-%d-%d-%d", d, f, n)
		p.Handle(nil)
		if _, err := idem.Execute(t.Context(), warm, c.effect(b, warm), idem.On(op)); err != nil {
			t.Fatalf("without a cut: %v", err)
		}
		key := fmt.Sprintf("key-%d-%d-%d", d, f, n)
		hit := make(chan struct{})
		p.Handle(func(m faults.Message) faults.Fault {
			if m.Direction != d || m.N != n {
				return faults.Pass
			}
			close(hit)
			return f
		})
		value, err := c.executeAndDrain(t, b, op, key)
		select {
		case <-hit:
			c.cuts++
			c.check(t, direct, key, value, err)
		default:
			return
		}
	}
}

const (
	// cutCallLease is short, because the next call may have to wait for it to expire.
	cutCallLease = 5 * time.Second
	// nextCallLease outlasts any stall, because that call meets no fault and has to succeed.
	nextCallLease = 10 * time.Minute
)

func (c *brokenConnFixture) operation(t *testing.T, b *testStore, lease time.Duration) *idem.Operation {
	t.Helper()
	var opts []idem.OperationOption
	if c.guarantee != idem.ExactlyOnce {
		opts = append(opts, idem.WithLeaseTTL(lease))
	}
	return stores.Operation(t, "cuts", b.Store, c.guarantee, opts...)
}

// executeAndDrain calls the key. After a slow success, it waits until the outcome is stored: if the
// machine stalls for a whole lease, the call returns first, and stores its outcome in the
// background. A quick call must have stored it already.
func (c *brokenConnFixture) executeAndDrain(t *testing.T, b *testStore, op *idem.Operation, key string) (string, error) {
	t.Helper()
	began := time.Now()
	value, err := idem.Execute(t.Context(), key, c.effect(b, key), idem.On(op))
	if err != nil || time.Since(began) < time.Second {
		return value, err
	}
	if err := op.Drain(t.Context()); err != nil {
		t.Errorf("%s: %v", key, err)
	}
	return value, nil
}

// effect returns a function that inserts an effect row: in the call's transaction under
// ExactlyOnce, and otherwise over a connection that bypasses the proxy.
func (c *brokenConnFixture) effect(b *testStore, key string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		if c.guarantee == idem.ExactlyOnce {
			return "done " + key, b.write(key)(ctx)
		}
		_, err := c.shared.db.ExecContext(ctx, c.shared.db.Rebind("INSERT INTO "+b.table+"_effects (id) VALUES (?)"), key)
		return "done " + key, err
	}
}

// check calls the key again, and counts the effects.
func (c *brokenConnFixture) check(t *testing.T, direct *idem.Operation, key, value string, err error) {
	t.Helper()
	succeeded, before := err == nil, c.shared.count(key)
	if succeeded && (value != "done "+key || before != 1) {
		t.Errorf("%s: the call returned %q, and there are %d effects", key, value, before)
	}
	if e, ok := errors.AsType[*idem.Error](err); ok && !succeeded && !errors.Is(e, idem.ErrOutcomeUnknown) && before != 0 &&
		c.guarantee == idem.ExactlyOnce {
		t.Errorf("%s: the call returned %v, and there are %d effects", key, err, before)
	}
	again, err := idem.Execute(t.Context(), key, c.effect(c.shared, key), idem.On(direct), idem.WithWait(10*time.Second))
	effects := c.shared.count(key)
	switch {
	case c.guarantee == idem.AtMostOnce && !succeeded && errors.Is(err, idem.ErrOutcomeUnknown):
		if effects > 1 {
			t.Errorf("%s: %d effects", key, effects)
		}
	case err != nil || again != "done "+key:
		t.Errorf("%s: the next call returned %q, %v", key, again, err)
	case c.guarantee == idem.AtLeastOnce && effects < 1, c.guarantee != idem.AtLeastOnce && effects != 1:
		t.Errorf("%s: %d effects", key, effects)
	case succeeded && c.guarantee == idem.AtLeastOnce && effects > 2:
		t.Errorf("%s: %d effects", key, effects)
	}
}

// The test covers only Go drivers that close the connection when the context ends. lib/pq instead
// sends a request to cancel the statement, and waits for the reply.
func TestCallReturnsWhenItsContextEndsAlthoughTheServerIsSilent(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		if !s.isMySQL() {
			s = servers["postgres/pgx"]
		}
		shared := s.open(t)
		b, p := s.through(t, shared)
		b.mustClaim(claimOf("warm"), driver.DecisionClaimed)
		_, err := b.transact(t.Context(), claimOf("warm transaction"), b.write("warm"))
		testenv.Must(t, err)
		for what, call := range map[string]func(context.Context) error{
			"a claim": func(ctx context.Context) error { _, err := b.Claim(ctx, claimOf("pay-1")); return err },
			"a transaction": func(ctx context.Context) error {
				_, err := b.transact(ctx, claimOf("pay-2"), b.write("pay-2"))
				return err
			},
		} {
			p.Handle(func(faults.Message) faults.Fault { return faults.Stall })
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			err := call(ctx) // does not return if it waits for the server
			cancel()
			if err == nil {
				t.Errorf("%s succeeded without an answer of the server", what)
			}
			p.Handle(nil)
			p.Cut()
		}
		_, err = b.transact(t.Context(), claimOf("pay-2"), b.write("pay-2"))
		if err != nil || shared.count("pay-2") != 1 {
			t.Errorf("the next call returned %v, and there are %d effects", err, shared.count("pay-2"))
		}
	})
}
