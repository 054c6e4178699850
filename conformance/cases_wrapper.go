package conformance

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

var wrapperCases = []testCase{
	{
		"wrappers/prefixed-keys-are-the-same-records",
		"If the driver is wrapped to add a prefix to every key, Claim, Inspect, and Resolve all use the prefixed key's record and " +
			"leave the unprefixed key's record alone.",
		needs{declaresLeases, isInspector, isResolver}, prefixedCallsShareRecords,
	},
	{
		"wrappers/prefixed-transactions-are-the-same-records",
		"If the driver is wrapped to add a prefix to every key, Claim finds the record that Transact committed through the wrapper, " +
			"and the unprefixed key stays unclaimed.",
		needs{declaresExactlyOnce, declaresLeases}, prefixedTransactsShareRecords,
	},
}

// prefixingDriver is a wrapper that adds a prefix to all keys.
type prefixingDriver struct{ d driver.Driver }

func addKeyPrefix(k driver.Key) driver.Key {
	return driver.Key{Scope: "prefix/" + k.Scope, ID: "prefix/" + k.ID}
}

func (w prefixingDriver) Capabilities() driver.Capabilities { return w.d.Capabilities() }

func (w prefixingDriver) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.Key = addKeyPrefix(p.Key)
	return w.d.Claim(ctx, p)
}

func (w prefixingDriver) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	p.Key = addKeyPrefix(p.Key)
	return w.d.Complete(ctx, p)
}

func (w prefixingDriver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	p.Key = addKeyPrefix(p.Key)
	return w.d.Release(ctx, p)
}

func (w prefixingDriver) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	p.Key = addKeyPrefix(p.Key)
	return w.d.Renew(ctx, p)
}

func (w prefixingDriver) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	i, ok := driver.As[driver.Inspector](w.d)
	if !ok {
		return driver.InspectResult{}, errors.ErrUnsupported
	}
	key := p.Key
	p.Key = addKeyPrefix(key)
	res, err := i.Inspect(ctx, p)
	res.Record.Key = key
	return res, err
}

func (w prefixingDriver) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	r, ok := driver.As[driver.Resolver](w.d)
	if !ok {
		return driver.ResolveResult{}, errors.ErrUnsupported
	}
	p.Key = addKeyPrefix(p.Key)
	return r.Resolve(ctx, p)
}

func (w prefixingDriver) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	t, ok := driver.As[driver.Transactor](w.d)
	if !ok {
		return driver.TransactResult{}, errors.ErrUnsupported
	}
	p.Claim.Key = addKeyPrefix(p.Claim.Key)
	return t.Transact(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := fn(ctx, c)
		done.Key = addKeyPrefix(done.Key)
		return done, err
	})
}

func (w prefixingDriver) FindTransaction(ctx context.Context) context.Context {
	if f, ok := driver.As[driver.TransactionFinder](w.d); ok {
		return f.FindTransaction(ctx)
	}
	return ctx
}

// withPrefixedKeys returns the suite with a wrapper that adds a prefix to all keys.
func (s *suite) withPrefixedKeys() *suite {
	w := *s
	w.d = prefixingDriver{s.d}
	return &w
}

func prefixedCallsShareRecords(s *suite) {
	w := s.withPrefixedKeys()
	p := s.claimParams()
	s.wantGranted(p)
	inside := withNewToken(p)
	won := w.wantGranted(inside)
	w.renew(inside, longDuration)
	w.complete(uncertainCompleteParams(inside))
	w.wantState(inside, driver.StateUncertain)
	s.wantState(p, driver.StateClaimed)
	w.wantResolved(inside, won.Fence, driver.ResolveCompleted)
	w.wantDecision(driver.DecisionCompleted, withNewToken(p))
	s.wantDecision(driver.DecisionInFlight, withNewToken(p))
	if k := addKeyPrefix(p.Key); s.inspect(k).Record.Key != k {
		s.Errorf("the driver has no record with the key %q, which the wrapper used", k)
	}
}

func prefixedTransactsShareRecords(s *suite) {
	w := s.withPrefixedKeys()
	id := newID()
	in := exactlyOnceClaim(id)
	w.transact(in, w.effectFunc(in, id))
	s.wantEffects(id, 1)
	p := s.claimParams()
	p.Key = in.Key
	w.wantDecision(driver.DecisionCompleted, withNewToken(p))
	s.wantGranted(p)
}
