package idemmemory

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/record"
)

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (res driver.ClaimResult, err error) {
	if err := p.Validate(); err != nil {
		return res, err
	}
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	c := s.clock()
	e := s.find(p.Key)
	if e == nil {
		if !s.makeRoom(c) {
			return res, errFull
		}
		e = s.add(p.Key)
	}

	claimed, err := record.Claim(e.Record, &p, c)
	if claimed.Changed {
		s.update(e, &claimed.Record, c)
	}
	return claimed.Answer, err
}

var errFull = errs.Wrapf(driver.ErrBusy, "memory store is full of records that it cannot evict; raise WithMaxRecords, or shorten WithRetention, "+
	"which lets a late retry run again")
