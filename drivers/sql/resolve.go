package idemsql

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// Resolve implements [driver.Resolver]. It reads the record. If the action applies, it then writes the record, unless
// the record has changed in between. If ctx carries a transaction of this store's pool, the change is a part of that
// transaction.
func (s *Store) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	if in := s.txSession(ctx); in.tx != nil { // so that it sees what the transaction has written
		if err := p.Validate(); err != nil {
			return driver.ResolveResult{}, err
		}
		res, err := in.resolve(ctx, &p)
		if err != nil {
			return driver.ResolveResult{}, s.failed("resolve", s.conflict(err))
		}
		return res, nil
	}
	once := newPatience()
	once.lost = 0 // if the reply is lost, a second try could not tell whether the first one took effect
	return change(ctx, s, "resolve", p, once, func() (driver.ResolveResult, error) {
		return session{Store: s}.resolve(ctx, &p)
	})
}

func (s session) resolve(ctx context.Context, p *driver.ResolveParams) (driver.ResolveResult, error) {
	if len(p.Outcome) > s.maxOutcome {
		return driver.ResolveResult{}, fmt.Errorf("%w: %d bytes", driver.ErrTooLarge, len(p.Outcome))
	}
	for range claimTries {
		r, err := s.read(ctx, keyArgs(p.Key))
		if err != nil {
			return driver.ResolveResult{}, err
		}
		if res, err := s.resolveRecord(ctx, p, r); !errors.Is(err, errChanged) {
			return res, err
		}
	}
	return driver.ResolveResult{}, errKeepsChanging
}

var errChanged = errors.New("the record has changed since it was read")

// resolveRecord applies the action to the record r, which may be nil. It returns errChanged if r is outdated.
func (s session) resolveRecord(ctx context.Context, p *driver.ResolveParams, r *record) (driver.ResolveResult, error) {
	if r == nil {
		return driver.ResolveResult{Applied: p.AppliesTo(rules.Free)}, nil
	}
	if err := r.checkFor(p.Format); err != nil {
		if p.Action == driver.ResolveDiscard && errors.Is(err, driver.ErrCorrupt) {
			return s.discard(ctx, p.Key, r)
		}
		return driver.ResolveResult{}, err
	}

	seen, c := r.decoded()
	resolved, eraseSteps, err := rules.Resolve(seen, p, c)
	switch {
	case p.Action == driver.ResolveErase && resolved.Answer.Applied, eraseSteps && !resolved.Changed:
		return resolved.Answer, s.erase(ctx, p.Key, r, eraseSteps)
	case !resolved.Changed, p.Action == driver.ResolveRetain && resolved.Record.Retention == seen.Retention:
		return resolved.Answer, err
	}

	a := s.resolveArgs(p, r, &resolved.Record)
	done, err := s.writeResolution(ctx, p, r, a)
	if err == nil && !done {
		err = errChanged
	}
	return driver.ResolveResult{Applied: done}, err
}

// writeResolution changes the record r, and the rows that belong to it. done is false if the record has changed.
func (s session) writeResolution(ctx context.Context, p *driver.ResolveParams, r *record, a *args) (done bool, err error) {
	if p.Action == driver.ResolveCompleted {
		if err := s.addReminder(ctx, p.Key, strconv.FormatInt(r.now, 10), p.Retention, p.Tombstone); err != nil {
			return false, err
		}
	}
	if _, done, err = s.write(ctx, stResolve, a); err != nil || !done || p.Action != driver.ResolveForget {
		return done, err
	}

	// The steps come last, because a key that can still run needs them.
	return true, s.eraseSteps(ctx, p.Key, r.generation)
}

// discard deletes the damaged record r.
func (s session) discard(ctx context.Context, k driver.Key, r *record) (driver.ResolveResult, error) {
	a := keyArgs(k)
	a[pToken] = r.token
	a[pFence] = r.fence
	res, err := s.exec(ctx, stDiscard, a)
	if err != nil {
		return driver.ResolveResult{}, err
	}

	deleted, err := res.RowsAffected()
	if err == nil && deleted == 0 {
		err = fmt.Errorf("%w: the damaged record has changed in the meantime", driver.ErrConflict)
	}
	return driver.ResolveResult{Applied: err == nil}, err
}

// resolveArgs returns the arguments that replace the record r by next, for as long as the action applies to r.
func (s *Store) resolveArgs(p *driver.ResolveParams, r *record, next *rules.Record) *args {
	a := s.rewriteArgs(p.Key, r, next)
	if p.Action == driver.ResolveRetain {
		a[pEnded] = r.base()
	} else {
		a[pFormat] = int64(p.Format)
	}

	_, from, until := r.period()
	if p.Action == driver.ResolveForget {
		until = forever
	}
	a.ifUnchanged(r, from, until)
	return a
}
