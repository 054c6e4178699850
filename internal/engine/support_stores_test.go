// These stores and hooks give the memory store the abilities and faults of other drivers.

package engine_test

import (
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// refusing returns a hook that fails with err without sending the request.
func refusing(err error) spy.Hook {
	return func(context.Context, func() error) error { return err }
}

// crashed drops a request with an error that the engine doesn't retry, which leaves the record as a
// crash would.
var crashed = refusing(driver.ErrLost)

// withTraits replaces a store's traits.
type withTraits struct {
	*spy.Driver
	traits.Holder
}

// olderDriver lacks some features, and rejects the requests that need them.
type olderDriver struct {
	*spy.Driver

	lacks driver.Features
}

func (d olderDriver) Capabilities() driver.Capabilities {
	caps := d.Driver.Capabilities()
	caps.Features &^= d.lacks
	return caps
}

func (d olderDriver) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	if p.From != 0 && d.lacks.Has(driver.FeatureCorrect) {
		return driver.ResolveResult{}, driver.ErrInvalid
	}
	return d.Driver.Resolve(ctx, p)
}

func (d olderDriver) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if p.SameInput && d.lacks.Has(driver.FeatureFirstInput) || p.Over != 0 && d.lacks.Has(driver.FeatureReconcile) {
		return driver.ClaimResult{}, driver.ErrInvalid
	}
	return d.Driver.Claim(ctx, p)
}

func (d olderDriver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if p.NotBegun && d.lacks.Has(driver.FeatureNotBegun) {
		return driver.ReleaseResult{}, driver.ErrInvalid
	}
	return d.Driver.Release(ctx, p)
}

// minimalDriver hides a store's optional interfaces.
type minimalDriver struct{ driver.Driver }

// wrapper keeps a store's optional interfaces reachable, as a tracer's wrapper does.
type wrapper struct{ driver.Driver }

func (w wrapper) Unwrap() driver.Driver { return w.Driver }

// editedReplies changes the store's reply to each claim.
type editedReplies struct {
	*spy.Driver

	edit func(*driver.ClaimResult)
}

func (d *editedReplies) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := d.Driver.Claim(ctx, p)
	d.edit(&res)
	return res, err
}

// database simulates transactions by writing nothing until the commit. It takes no locks, so it
// doesn't stop concurrent duplicates, and it stores a joined call's outcome without waiting for the
// outer commit.
type database struct {
	*spy.Driver
	traits.Holder

	script       []txFault // one for each transaction, after which the rest succeed
	singleWriter bool
	transactions atomic.Int64
	open         atomic.Int64
	down         atomic.Bool // once the script is over, no transaction can begin
}

// txFault describes what goes wrong in one transaction.
type txFault struct {
	beginDelay  time.Duration
	beginErr    error
	grantDelay  time.Duration // unlike beginDelay, it outlasts the context
	locked      bool          // another transaction holds the key
	rollbackErr error         // returned instead of committing
	halfCommits bool          // the function commits the claim, so no outcome follows
	replyDelay  time.Duration
	replyErr    error // returned after committing
}

func newDatabase(tb testing.TB, script ...txFault) *database {
	tb.Helper()
	return &database{Driver: spy.New(tb), script: script}
}

// begin returns a context with a new transaction, which calls on d join.
func (d *database) begin(ctx context.Context) context.Context {
	return context.WithValue(ctx, driver.TransactionKey{}, &transaction{on: d})
}

type transaction struct{ on *database }

func (d *database) Capabilities() driver.Capabilities {
	caps := d.Driver.Capabilities()
	caps.Guarantees |= driver.GuaranteeSet(driver.ExactlyOnce)
	caps.SingleWriter = d.singleWriter
	return caps
}

func (d *database) nextFault() txFault {
	if n := int(d.transactions.Add(1)); n <= len(d.script) {
		return d.script[n-1]
	}
	if d.down.Load() {
		return txFault{beginErr: spy.ErrCut}
	}
	return txFault{}
}

func (d *database) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	d.open.Add(1)
	defer d.open.Add(-1)

	fault := d.nextFault()
	select {
	case <-time.After(fault.beginDelay):
	case <-ctx.Done():
	}
	seen, err := d.Inspect(ctx, driver.InspectParams{Key: p.Claim.Key})
	switch {
	case err != nil, fault.beginErr != nil:
		return res, cmp.Or(err, fault.beginErr)
	case fault.locked:
		res.Claim.Decision = driver.DecisionInFlight
		return res, nil
	case seen.Found && seen.Record.State != driver.StateReleased:
		res.Claim, err = d.Claim(ctx, p.Claim)
		return res, err
	}

	time.Sleep(fault.grantDelay)
	outer, _ := ctx.Value(driver.TransactionKey{}).(*transaction)
	res.Claim = driver.ClaimResult{Decision: driver.DecisionClaimed, Fence: 1, Attempt: seen.Record.Attempt + 1, Joined: outer != nil && outer.on == d}
	completion, err := fn(d.begin(ctx), res.Claim)
	if err != nil || fault.rollbackErr != nil {
		return res, cmp.Or(fault.rollbackErr, err)
	}

	_, err = d.Claim(ctx, p.Claim)
	if err == nil && !fault.halfCommits {
		res.Complete, err = d.Complete(ctx, completion)
	}
	time.Sleep(fault.replyDelay)
	return res, cmp.Or(err, fault.replyErr)
}
