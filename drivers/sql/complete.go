package idemsql

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
	"github.com/idem-go/idem/internal/wait"
)

// Complete implements [driver.Driver]. It stores an outcome with one statement, and with two for a step or a tombstone.
// If the key is not claimed with the token, another statement reads the record to find out why.
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	var res driver.CompleteResult
	if err := p.Validate(); err != nil {
		return res, err
	}
	if err := s.refuseNested(ctx); err != nil {
		return res, err
	}

	ctx = wait.WithSilence(ctx, wait.SilenceIn(ctx)+sendTime(p.Outcome))

	r := &request{id: stComplete, key: p.Key, args: s.completeArgs(&p)}
	completions := s.completions
	if p.To != driver.StateCompleted || p.Step != nil || outlivesOutcome(p.Retention, p.Tombstone) {
		completions = nil // these need several statements
	}
	err := s.share(ctx, completions, r, func() error {
		if r.at != 0 {
			res = s.completed(&p, r.at)
			return nil
		}
		return s.writing(ctx, newPatience(), func() (err error) {
			res, err = session{Store: s}.completeWith(ctx, &p, r.args)
			return err
		})
	})
	if err == nil && res.Already {
		err = s.confirm(ctx, p.Key, p.Token)
	}
	if err != nil {
		return driver.CompleteResult{}, s.failed("complete", err)
	}
	return res, nil
}

// sendTime extends the time limit of a large outcome. While that is on its way, the server looks idle.
func sendTime(outcome []byte) time.Duration {
	const perMiB = 3 * time.Second
	return time.Duration(len(outcome)>>20) * perMiB
}

// completed returns the answer to a completion that was written at the time now.
func (s *Store) completed(p *driver.CompleteParams, now int64) driver.CompleteResult {
	return driver.CompleteResult{CompletedAt: clock(now), LifeLeft: driver.RoundUp(p.Retention, s.dialect.unit)}
}

// change validates the parameters and runs f, which changes a record outside of any other transaction.
func change[P interface{ Validate() error }, R any](ctx context.Context, s *Store, what string, p P, w patience, f func() (R, error)) (R, error) {
	var none, res R
	if err := p.Validate(); err != nil {
		return none, err
	}
	if err := s.refuseNested(ctx); err != nil {
		return none, err
	}
	err := s.writing(ctx, w, func() (err error) {
		res, err = f()
		return err
	})
	if err != nil {
		return none, s.failed(what, err)
	}
	return res, nil
}

func (s session) complete(ctx context.Context, p *driver.CompleteParams) (driver.CompleteResult, error) {
	return s.completeWith(ctx, p, s.completeArgs(p))
}

// completeWith is complete for a caller that has the result of completeArgs already.
func (s session) completeWith(ctx context.Context, p *driver.CompleteParams, a *args) (driver.CompleteResult, error) {
	if err := s.checkSize(p); err != nil {
		return driver.CompleteResult{}, err
	}
	now, done, err := s.writeCompletion(ctx, p, a)
	if err != nil {
		return driver.CompleteResult{}, err
	}
	if done {
		return s.completedAlone(p, now), nil
	}
	r, err := s.readOwn(ctx, keyArgs(p.Key), p.Token)
	switch {
	case err != nil:
		return driver.CompleteResult{}, err
	case r.format > int64(p.Format):
		return driver.CompleteResult{}, driver.ErrNewerFormat
	case r.state != driver.StateCompleted && r.state != driver.StateUncertain:
		return driver.CompleteResult{}, driver.ErrLost
	}
	seen, c := r.decoded()
	repeated, err := rules.Complete(seen, p, c)
	return repeated.Answer, err
}

func (s *Store) checkSize(p *driver.CompleteParams) error {
	if len(p.Outcome) > s.maxOutcome {
		return fmt.Errorf("%w: %d bytes", driver.ErrTooLarge, len(p.Outcome))
	}
	return nil
}

// completedAlone is [Store.completed] for the number that stComplete has returned; see postgresComplete.
func (s session) completedAlone(p *driver.CompleteParams, n int64) driver.CompleteResult {
	res := s.completed(p, max(n, -n))
	res.WroteNothing = n < 0 && s.tx != nil
	return res
}

// writeCompletion ends the claim, and returns the time. done is false if the key is not claimed with the token.
func (s session) writeCompletion(ctx context.Context, p *driver.CompleteParams, a *args) (now int64, done bool, err error) {
	if p.To == driver.StateUncertain {
		return s.writeUncertain(ctx, p)
	}
	if err := s.beforeOutcome(ctx, p, a); err != nil {
		return 0, false, err
	}
	return s.write(ctx, stComplete, a)
}

// beforeOutcome writes the rows that an outcome needs beside its record, and completes the arguments of stComplete.
func (s session) beforeOutcome(ctx context.Context, p *driver.CompleteParams, a *args) error {
	if p.Step != nil {
		if err := s.addLink(ctx, p); err != nil {
			return err
		}
		a.setLife(s.dialect, driver.RetainForever, 0)
	}
	a[pWrites] = 1 + s.scheduled
	return s.addReminder(ctx, p.Key, string(p.Token[:]), p.Retention, p.Tombstone)
}

// writeUncertain is writeCompletion for an unknown outcome. It reads the record first, because most of it is kept.
func (s session) writeUncertain(ctx context.Context, p *driver.CompleteParams) (now int64, done bool, err error) {
	for range claimTries {
		r, err := s.readOwn(ctx, keyArgs(p.Key), p.Token)
		if err != nil || r.state != driver.StateClaimed || r.format > int64(p.Format) {
			return 0, false, err
		}
		if err := r.check(); err != nil {
			return 0, false, err
		}

		seen, c := r.decoded()
		completed, err := rules.Complete(seen, p, c)
		if err != nil {
			return 0, false, err
		}
		a := s.rewriteArgs(p.Key, r, &completed.Record)
		if now, done, err := s.write(ctx, stResolve, a); err != nil || done {
			return now, done, err
		}
	}
	return 0, false, errKeepsChanging
}

var errKeepsChanging = fmt.Errorf("%w: the record changed %d times in the meantime", driver.ErrConflict, claimTries)

// readOwn returns the record, or [driver.ErrLost] if the record is missing or has a different token.
func (s session) readOwn(ctx context.Context, a *args, token driver.Token) (*record, error) {
	r, err := s.read(ctx, a)
	if err != nil {
		return nil, err
	}
	if r == nil || !bytes.Equal(r.token, token[:]) {
		return nil, driver.ErrLost
	}
	return r, nil
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	a := ownerArgs(p.Key, p.Token)
	a.setReleased(s.dialect, p.Keep)
	a[pUncounted] = flag(p.NotBegun)
	return change(ctx, s, "release", p, newPatience(), func() (res driver.ReleaseResult, err error) {
		in := session{Store: s}
		_, done, err := in.write(ctx, stRelease, a)
		if done || err != nil {
			return res, err
		}
		return res, in.releaseInput(ctx, a, &p)
	})
}

// releaseInput releases a claim whose record stores the function's input for resuming. Repeating a release is not an
// error. In any other case in which p.Token does not hold the claim, it returns [driver.ErrLost].
func (s session) releaseInput(ctx context.Context, a *args, p *driver.ReleaseParams) error {
	for range claimTries {
		r, err := s.readOwn(ctx, a, p.Token)
		if err != nil {
			return err
		}
		seen, c := r.decoded()
		released, err := rules.Release(seen, p, c)
		if !released.Changed {
			return err
		}
		if seen.Input() == nil { // stRelease has refused the record
			return driver.ErrLost
		}

		b := s.rewriteArgs(p.Key, r, &released.Record)
		if _, done, err := s.write(ctx, stResolve, b); err != nil || done {
			return err
		}
	}
	return errKeepsChanging
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	a := ownerArgs(p.Key, p.Token)
	a[pLease] = s.dialect.us(p.Lease)
	return change(ctx, s, "renew", p, newPatience(), func() (driver.RenewResult, error) {
		in := session{Store: s, on: s.second}
		left, done, err := in.write(ctx, stRenew, a)
		if err != nil || done {
			return driver.RenewResult{LeaseLeft: duration(left)}, err
		}
		r, err := in.readOwn(ctx, a, p.Token)
		if err == nil {
			err = r.check()
		}
		return driver.RenewResult{}, cmp.Or(err, driver.ErrLost)
	})
}
