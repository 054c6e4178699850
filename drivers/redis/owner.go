package idemredis

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"

	"github.com/idem-go/idem/driver"
)

// Complete implements [driver.Driver].
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if err := s.checkCompletion(&p); err != nil {
		return driver.CompleteResult{}, err
	}
	if p.Step != nil {
		return s.completeStep(ctx, p)
	}
	a, err := s.complete(ctx, &p)
	if err == nil && !a.alone {
		s.updateIndexes(ctx, p.Key, a, p.To == driver.StateCompleted)
	}
	return completed(a, err, &p)
}

func (s *Store) complete(ctx context.Context, p *driver.CompleteParams) (answer, error) {
	if p.To == driver.StateCompleted && outlivesOutcome(p.Retention, p.Tombstone) {
		return s.completeWithEntry(ctx, p)
	}
	return completeScript.run(ctx, s.client, s.physical(p.Key), completeArgs(make([]string, 0, 2), p))
}

func (s *Store) checkCompletion(p *driver.CompleteParams) error {
	if err := p.Validate(); err != nil {
		return err
	}
	return s.checkOutcome("complete", p.Outcome, p.Format)
}

func (s *Store) checkOutcome(what string, outcome []byte, format int) error {
	switch {
	case format > math.MaxInt32:
		return invalid("the format is %d, but may be up to %d", format, math.MaxInt32)
	case len(outcome) > s.maxOutcome:
		return failed(what, driver.ErrTooLarge)
	}
	return nil
}

// completeArgs appends the arguments of complete.lua.
func completeArgs(args []string, p *driver.CompleteParams) []string {
	b := make([]byte, 0, 37)
	b = append(b, p.Token[:]...)
	b = append(b, byte(p.To))
	b = binary.BigEndian.AppendUint32(b, uint32(p.Format)) //nolint:gosec // checkOutcome limits it
	b = appendMicros(b, p.Retention)
	b = appendMicros(b, p.Tombstone)
	args = append(args, string(b), string(p.Outcome))
	if p.To == driver.StateUncertain {
		args = append(args, flag(p.Unfinished), flag(p.NotBegun))
	}
	return args
}

func completed(a answer, err error, p *driver.CompleteParams) (driver.CompleteResult, error) {
	if err != nil {
		return driver.CompleteResult{}, failed("complete", err)
	}
	if a.verdict == verdictOK {
		return driver.CompleteResult{CompletedAt: clock(cmp.Or(a.number, a.int(0))), LifeLeft: driver.RoundUp(p.Retention, precision)}, nil
	}
	return driver.CompleteResult{
		CompletedAt: clock(a.int(2)),
		LifeLeft:    left(a.int(0), a.int(1)),
		Already:     a.verdict == verdictAlready,
	}, nil
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ReleaseResult{}, err
	}
	args := []string{string(p.Token[:]), micros(p.Keep), flag(p.Unfinished), flag(p.NotBegun)}
	a, err := releaseScript.run(ctx, s.client, s.physical(p.Key), args)
	if err != nil {
		return driver.ReleaseResult{}, failed("release", err)
	}
	s.updateIndexes(ctx, p.Key, a, false)
	return driver.ReleaseResult{}, nil
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if err := p.Validate(); err != nil {
		return driver.RenewResult{}, err
	}
	return renewed(renewScript.run(ctx, s.client, s.physical(p.Key), renewArgs(&p)))
}

func renewArgs(p *driver.RenewParams) []string {
	return []string{string(p.Token[:]), micros(p.Lease)}
}

func renewed(a answer, err error) (driver.RenewResult, error) {
	if err != nil {
		return driver.RenewResult{}, failed("renew", err)
	}
	return driver.RenewResult{LeaseLeft: left(a.int(0), a.int(1))}, nil
}
