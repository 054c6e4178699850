package main

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem"
)

// ofAbandonedCharges has the scenarios in which a charge with a rerun window is never retried.
var ofAbandonedCharges = map[string]scenario{
	"charge that timed out": abandonCharge(func(*play) {}),
	"charge that crashed":   abandonCharge((*play).hang),
}

const chargeRetention = 30 * 24 * time.Hour

// abandonCharge first charges, calls then, and times out. When it's played again, it reports what an
// operator sees, and then what a late retry receives.
func abandonCharge(then func(*play)) scenario {
	return func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtLeastOnce, idem.WithRerunWindow(shortWindow), idem.WithRetention(chargeRetention))
		pay := func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			_ = attempt.StepKey("charge")
			value(p.charge(ctx))
			then(p)
			return "", context.DeadlineExceeded
		}
		if p.first {
			return describe(idem.Execute(ctx, p.key, pay, idem.On(op)))
		}

		listed := "not listed"
		for u, err := range op.Unknown(ctx) {
			check(err)
			listed = fmt.Sprintf("%s is listed for %v", u.Key, u.LifeLeft.Round(24*time.Hour))
		}
		return listed + "; " + describe(idem.Execute(ctx, p.key, pay, idem.On(op)))
	}
}
