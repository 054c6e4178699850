package idemdynamodb

import (
	"cmp"
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Claim implements [driver.Driver]. It assumes that an unfamiliar key is new, and writes without
// reading. If the key has a record, the rejected write returns it, so a replay also takes one
// request.
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := cmp.Or(p.Validate(), checkPayloadSize(p.Input)); err != nil {
		return driver.ClaimResult{}, err
	}
	p.Lease = s.withSkew(p.Lease)

	res, _, err := updateFromGuess(ctx, s, p.Key, s.guess(p.Key, &item{}), func(it *item, c record.Clock) (plan[driver.ClaimResult], error) {
		claimed, err := record.Claim(it.Record, &p, c)
		if claimed.Changed && it.hold.lasts(c) {
			return plan[driver.ClaimResult]{answer: heldByTransaction(&p, c)}, nil
		}
		return planFrom(it, claimed), err
	})
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}

	// The link stays in its queue while the step is claimed, so the completion needn't write it again.
	if err := s.linkStep(ctx, p.Key, p.Step, stepReviewInterval); err != nil {
		return driver.ClaimResult{}, errs.Wrapf(driver.ErrUnknown, "claimed a step, but could not link it: %v", err)
	}
	res.LeaseLeft = s.withoutSkew(res.LeaseLeft)
	return res, nil
}
