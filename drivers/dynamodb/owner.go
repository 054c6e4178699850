package idemdynamodb

import (
	"cmp"
	"context"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Complete implements [driver.Driver].
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if err := cmp.Or(p.Validate(), checkPayloadSize(p.Outcome)); err != nil {
		return driver.CompleteResult{}, err
	}

	linkStep := sync.OnceValue(func() error { return s.linkStep(ctx, p.Key, p.Step, p.Retention) })
	res, stored, err := update(ctx, s, p.Key, func(it *item, c record.Clock) (plan[driver.CompleteResult], error) {
		completed, err := record.Complete(it.Record, &p, c)
		if completed.Changed && !p.StepBegun {
			err = linkStep()
		}
		return planFrom(it, completed), err
	})
	if err != nil {
		return driver.CompleteResult{}, err
	}

	if !res.Already {
		s.unpinStepsIfCompleted(ctx, &stored)
	}
	return res, nil
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ReleaseResult{}, err
	}

	res, _, err := update(ctx, s, p.Key, func(it *item, c record.Clock) (plan[driver.ReleaseResult], error) {
		released, err := record.Release(it.Record, &p, c)
		return planFrom(it, released), err
	})
	return res, err
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if err := p.Validate(); err != nil {
		return driver.RenewResult{}, err
	}
	p.Lease = s.withSkew(p.Lease)

	res, _, err := update(ctx, s, p.Key, func(it *item, c record.Clock) (plan[driver.RenewResult], error) {
		renewed, err := record.Renew(it.Record, &p, c)
		return planFrom(it, renewed), err
	})
	res.LeaseLeft = s.withoutSkew(res.LeaseLeft)
	return res, err
}
