package idemsql

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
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
	erasing := p.Action == driver.ResolveErase
	if r == nil {
		return driver.ResolveResult{Applied: erasing}, nil
	}
	if r.format > int64(p.Format) {
		return driver.ResolveResult{}, driver.ErrNewerFormat
	}
	if err := r.check(); err != nil {
		if p.Action == driver.ResolveDiscard {
			return s.discard(ctx, p.Key, r)
		}
		return driver.ResolveResult{}, err
	}

	// An earlier try may have forgotten the key, and then have failed to erase its steps.
	state, _ := r.at()
	if erasing && p.AppliesTo(state) || p.Action == driver.ResolveForget && state == 0 {
		return driver.ResolveResult{Applied: erasing}, s.erase(ctx, p.Key, r)
	}

	from, until, applies := r.applies(p)
	if !applies {
		return r.notApplied(), nil
	}
	if p.Action == driver.ResolveRetain && r.left(until) >= p.Retention {
		return driver.ResolveResult{Applied: true}, nil
	}

	a := s.resolveArgs(p, r)
	a.ifUnchanged(r, from, until)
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

// applies reports whether the action applies to the record. If it does, it applies while from < now <= until.
func (r *record) applies(p *driver.ResolveParams) (from, until int64, ok bool) {
	state, end := r.at()
	if r.fence != p.Fence || !p.AppliesTo(state) {
		return 0, 0, false
	}
	until = forever
	if p.Action != driver.ResolveForget && state != driver.StateClaimed {
		until = end
	}
	if r.state == driver.StateClaimed {
		if !r.leaseExpired() {
			return 0, 0, false
		}
		from = r.leaseEnd.Int64
	}
	return from, until, true
}

// notApplied returns the result of an action that does not apply to the record.
func (r *record) notApplied() driver.ResolveResult {
	state, _ := r.at()
	if state == 0 {
		return driver.ResolveResult{}
	}
	res := driver.ResolveResult{State: state, Fence: r.fence}
	if state == driver.StateClaimed {
		res.LeaseLeft = r.left(r.leaseEnd.Int64)
	}
	return res
}

// resolveArgs returns the values that the action gives the record r.
func (s *Store) resolveArgs(p *driver.ResolveParams, r *record) *args {
	if p.Action == driver.ResolveRetain {
		return s.retainArgs(p, r)
	}

	a := rewriteArgs(p.Key, noOwner, r)
	a[pFormat] = int64(p.Format)
	a[pRaise] = flag(p.From == driver.StateCompleted)
	switch p.Action {
	case driver.ResolveCompleted:
		a[pTo] = int64(driver.StateCompleted)
		a[pOutcome] = p.Outcome
		a.setLife(s.dialect, p.Retention, p.Tombstone)
	case driver.ResolveNotRun:
		a.setReleased(s.dialect, p.Retention, r.input())
		a.setMarks(r.marks)
	case driver.ResolveGiveUp:
		a.setUncertain(s.dialect, r, driver.RetainForever, 0)
	default:
		a.setForgotten(s.dialect)
	}
	return a
}

// retainArgs returns the values of the completed record r with a longer retention.
func (s *Store) retainArgs(p *driver.ResolveParams, r *record) *args {
	retention := driver.RetainForever
	if age := duration(max(r.now-r.base(), 0)); p.Retention < retention-age {
		retention = age + p.Retention
	}
	tombstone := driver.RetainForever
	if r.tombstone.Valid {
		tombstone = duration(r.tombstone.Int64)
	}

	a := rewriteArgs(p.Key, driver.Token(r.token), r)
	a[pTo] = int64(driver.StateCompleted)
	a[pOutcome] = r.outcome
	a[pEnded] = r.base()
	a.setLife(s.dialect, retention, tombstone)
	return a
}
