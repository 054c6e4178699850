package main

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem"
)

// ofAbandonedCharges has the scenarios in which a call with a rerun window ends without an outcome.
var ofAbandonedCharges = map[string]scenario{
	"charge that timed out": abandonCharge(func(*play) {}),
	"charge that crashed":   abandonCharge((*play).hang),

	"saga that timed out within its window": interruptSaga(func(*play) {}),
	"saga that crashed within its window":   interruptSaga((*play).hang),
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

// interruptSaga first charges in a step, calls then, and times out. When it's played again, it
// finishes without charging.
func interruptSaga(then func(*play)) scenario {
	return func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtLeastOnce, idem.WithRerunWindow(23*time.Hour), idem.WithRetention(chargeRetention))
		return describe(idem.Execute(ctx, p.key, func(ctx context.Context) (string, error) {
			receipt, err := idem.Step(ctx, "charge", p.charge)
			if err != nil || !p.first {
				return receipt, err
			}
			then(p)
			return "", context.DeadlineExceeded
		}, idem.On(op)))
	}
}
