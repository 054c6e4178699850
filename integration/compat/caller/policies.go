package main

import (
	"context"
	"time"

	"github.com/idem-go/idem"
)

// ofPolicies has the scenarios for a stored ExactlyOnce failure and for a key that WithRerunWindow
// held.
var ofPolicies = map[string]scenario{
	"stored decline": func(ctx context.Context, p *play) string {
		if !p.store.Capabilities().Guarantees.Has(idem.ExactlyOnce) {
			return notApplicable
		}
		return failing(&limitError{300}, idem.ExactlyOnce, storeDeclines...)(ctx, p)
	},
	"held key": func(ctx context.Context, p *play) string { return p.retryLate(ctx, p.charge) },
}

// shortWindow is the shortest rerun window that idem accepts.
const shortWindow = time.Millisecond

// retryLate makes a call that times out after it charges, and repeats the call once the rerun
// window has passed.
func (p *play) retryLate(ctx context.Context, charge func(context.Context) (string, error)) string {
	op := p.operation(idem.AtLeastOnce, limitReruns...)
	pay := func(ctx context.Context) (string, error) {
		value(charge(ctx))
		return "", context.DeadlineExceeded
	}
	first := describe(idem.Execute(ctx, p.key, pay, idem.On(op)))
	time.Sleep(20 * shortWindow) // some stores round their clocks
	return first + "; " + describe(idem.Execute(ctx, p.key, pay, idem.On(op)))
}
