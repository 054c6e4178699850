package idemtest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/identity"
)

// store is the store as a process reaches it. It has a point before and after each request.
type store struct {
	driver.Driver

	lossy   driver.Driver // the same store, whose replies are lost
	process *Process
}

func newStore(p *Process) *store {
	below := &leases{Driver: faults.WithLapsedLeases(p.world.store), process: p}
	lossy := faults.Inject(below, func(faults.Call) faults.CallFault { return faults.CallFault{After: true} })
	return &store{Driver: below, lossy: lossy, process: p}
}

func (s *store) Unwrap() driver.Driver { return s.Driver }

// Capabilities makes the engine wait for each request in the caller's goroutine, so that a crash freezes the caller.
func (s *store) Capabilities() driver.Capabilities {
	caps := s.Driver.Capabilities()
	caps.ObeysContext = true
	return caps
}

func (s *store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.process.checkWrapper(ctx)
	return request(ctx, s, "claim", p.Key, driver.Driver.Claim, p)
}

func (s *store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return request(ctx, s, "record", p.Key, driver.Driver.Complete, p)
}

func (s *store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return request(ctx, s, "release", p.Key, driver.Driver.Release, p)
}

// Renew has no points, because renewals depend on the clock. A lease lasts until its process dies or pauses.
func (*store) Renew(_ context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return driver.RenewResult{LeaseLeft: p.Lease}, nil
}

func (s *store) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	resolver, ok := driver.As[driver.Resolver](s.Driver)
	if !ok {
		return driver.ResolveResult{}, errors.ErrUnsupported
	}
	if err := s.process.proceed(ctx); err != nil {
		return driver.ResolveResult{}, err
	}
	if w := s.process.world; !w.isBookkeeping(p.Key) {
		w.update(func() { s.process.logKeyf(p.Key, "resolves the key%s: %v", ofStep(p.Key), p.Action) })
	}
	return resolver.Resolve(ctx, p)
}

// Verify returns each warning only once in a test, although every process of every schedule asks.
func (s *store) Verify(ctx context.Context, p driver.VerifyParams) (driver.VerifyResult, error) {
	verifier, ok := driver.As[driver.Verifier](s.Driver)
	if !ok {
		return driver.VerifyResult{}, nil
	}
	res, err := verifier.Verify(ctx, p)
	res.Warnings = slices.DeleteFunc(slices.Clone(res.Warnings), func(warning string) bool {
		_, given := s.process.world.warnings.LoadOrStore(warning, true)
		return given
	})
	return res, err
}

// request sends a request between its points. The store does not see the end of ctx, so that the engine never continues
// in the background, and each run of a schedule is the same.
func request[P, R any](
	ctx context.Context, s *store, verb string, key driver.Key, send func(driver.Driver, context.Context, P) (R, error), params P,
) (none R, err error) {
	p := s.process
	if p.world.isBookkeeping(key) {
		if err := p.proceed(ctx); err != nil {
			return none, err
		}
		return send(p.world.store, context.WithoutCancel(ctx), params)
	}

	name := p.numbered(verb + ofStep(key))
	if _, err := p.reach(ctx, "before "+name); err != nil {
		return none, err
	}

	below := s.route(name)
	p.world.update(func() {
		if err = p.awaitTurn(); err == nil {
			p.requests++
		}
	})
	if err != nil {
		return none, err
	}
	result, err := send(below, context.WithoutCancel(ctx), params)
	p.world.update(func() { p.requests-- })

	if _, err := p.reach(ctx, "after "+name); err != nil {
		return none, err
	}
	return result, err
}

// route returns the way of the named request to the store.
func (s *store) route(name string) driver.Driver {
	if s.process.meet("to "+name, LostReply) == LostReply {
		return s.lossy
	}
	return s.Driver
}

// isBookkeeping reports whether the key is that of the last error of a call of idem.Later. Only operators read such a
// record, so its requests have no points, and are not in the timeline.
func (w *world) isBookkeeping(key driver.Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bookkeeping[key]
}

// operationOf returns the key space of a record, which is the alias of its operation by default.
func operationOf(key driver.Key) string {
	scopes, ok := identity.SplitParts(key.Scope)
	switch {
	case !ok:
		return key.Scope
	case len(scopes) == 2 && scopes[1] == "": // a step, whose first part is the scope of its call
		return operationOf(driver.Key{Scope: scopes[0]})
	}
	return scopes[0]
}

// ofStep returns " of step NAME" if the key is that of a step, " of NAME" if it is that of a call of idem.Later, and
// otherwise "".
func ofStep(key driver.Key) string {
	if name := laterName(key); name != "" {
		return " of " + name
	}
	if scopes, _ := identity.SplitParts(key.Scope); len(scopes) != 2 || scopes[1] != "" {
		return ""
	}
	parts, _ := identity.SplitParts(key.ID) // the key of the call, its generation and the path of the step
	if len(parts) != 3 {
		return " of a step" // the key was too long, and ends with a hash
	}
	names, _ := identity.SplitParts(parts[2])
	return " of step " + strings.Join(names, ".")
}
