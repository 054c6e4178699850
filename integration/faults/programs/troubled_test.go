package programs

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

// caller is one call of a payout, by its client or by Resume. It has the trouble of the round.
type caller struct {
	of    *payout
	leave context.CancelFunc

	afterRollback func() // if it is set, it runs before each transaction that follows the call's first one
	transactions  atomic.Int64

	mu       sync.Mutex
	requests int
	dead     bool
	left     bool
}

// faultsInARound limits the faults of a payout, because Resume repeats a run at once that has not
// begun.
const faultsInARound = 2

type callerKey struct{}

func withCaller(ctx context.Context, p *payout, leave context.CancelFunc) context.Context {
	return context.WithValue(ctx, callerKey{}, &caller{of: p, leave: leave})
}

// callerIn returns the caller that ctx belongs to, or nil.
func callerIn(ctx context.Context) *caller {
	c, _ := ctx.Value(callerKey{}).(*caller)
	return c
}

func saveCaller(ctx context.Context) map[string]string {
	return map[string]string{"payout": callerIn(ctx).of.id}
}

// restoreCaller gives a resumed run a caller that can leave too, as a time limit would.
func (b *bank) restoreCaller(ctx context.Context, values map[string]string) (context.Context, error) {
	ctx, leave := context.WithCancel(ctx)
	return withCaller(ctx, b.payouts[values["payout"]], leave), nil
}

func (c *caller) isDead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

func (c *caller) hasLeft() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.left
}

func (c *caller) beginsTransaction() {
	if c.afterRollback == nil {
		return
	}
	if c.transactions.Add(1) > 1 {
		c.afterRollback()
	}
}

// meetsFault counts a request, and reports whether the caller leaves or dies during it.
func (c *caller) meetsFault(request string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	trouble := c.of.trouble
	if trouble.Fault == "" || c.requests != trouble.Request || c.of.faults.Add(1) > faultsInARound {
		return false
	}

	c.dead = trouble.Fault == "dies"
	c.left = !c.dead
	c.of.notef("  the caller %s during a %s", trouble.Fault, request)
	return true
}

// errNoReply is what the engine gets for a request whose caller has left or died during it.
var errNoReply = fmt.Errorf("%w: %w", driver.ErrUnknown, context.Canceled)

// troubled is a store as the callers of payouts use it. A dead caller gets [driver.ErrLost], so
// that it sends nothing again.
type troubled struct{ driver.Driver }

func (s *troubled) Unwrap() driver.Driver { return s.Driver }

// Capabilities makes the engine wait for each request, so that none arrives in a later round.
func (s *troubled) Capabilities() driver.Capabilities {
	caps := s.Driver.Capabilities()
	caps.ObeysContext = true
	return caps
}

func request[R any](ctx context.Context, name string, send func(context.Context) (R, error)) (none R, _ error) {
	ctx = context.WithoutCancel(ctx)
	c := callerIn(ctx)
	switch {
	case c != nil && c.isDead():
		return none, driver.ErrLost
	case c == nil || !c.meetsFault(name):
		return send(ctx)
	}

	if c.of.trouble.Arrives {
		_, _ = send(ctx)
	}
	c.leave()
	return none, errNoReply
}

func (s *troubled) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return request(ctx, "claim", func(ctx context.Context) (driver.ClaimResult, error) { return s.Driver.Claim(ctx, p) })
}

func (s *troubled) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return request(ctx, "completion", func(ctx context.Context) (driver.CompleteResult, error) { return s.Driver.Complete(ctx, p) })
}

func (s *troubled) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return request(ctx, "release", func(ctx context.Context) (driver.ReleaseResult, error) { return s.Driver.Release(ctx, p) })
}

// Transact runs the function in any case, so the fault is in the commit. A caller that has left
// does not learn how that has ended.
func (s *troubled) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (none driver.TransactResult, _ error) {
	store, _ := driver.As[driver.Transactor](s.Driver)
	c := callerIn(ctx)
	if c == nil || ctx.Value(driver.TransactionKey{}) != nil {
		return store.Transact(ctx, p, fn)
	}

	c.beginsTransaction()
	switch {
	case c.isDead(), c.hasLeft():
		return none, driver.ErrLost
	case c.of.trouble.Down == "ledger":
		return none, driver.ErrBusy
	case !c.meetsFault("commit"):
		return store.Transact(ctx, p, fn)
	}

	_, _ = store.Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		outcome, err := fn(ctx, claim)
		if err == nil && !c.of.trouble.Arrives {
			err = errNoReply
		}
		return outcome, err
	})
	c.leave()
	return none, errNoReply
}
