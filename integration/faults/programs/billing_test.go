package programs

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

const (
	providerMemory = day // how long the provider recognizes a key
	rerunWindow    = 23 * time.Hour

	billScope = "bill"
)

// bill is the state of a payout that charges a card through a provider that forgets its keys.
type bill struct {
	sent        bool
	firstSentAt time.Duration

	charges     int
	providerKey string        // of the last charge
	chargedAt   time.Duration // when that was made

	findings  int  // how often an operator or a reconciler asked the provider
	toldPaid  bool // a caller got a success
	completed bool // the key had an outcome when the program ended
}

// charge sends the provider a key, as the README's recipe does. It returns the ID of the payout.
func (b *bank) charge(ctx context.Context, id string) (string, error) {
	p := b.payouts[id]
	if callerIn(ctx).isDead() || p.trouble.Down == "provider" && !p.trouble.Arrives {
		return "", errTimeout
	}

	run, _ := idem.FromContext(ctx)
	key := run.StepKey("provider")
	p.notef("  the provider gets a request")
	p.update(func() {
		recognized := key == p.bill.providerKey && b.now-p.bill.chargedAt < providerMemory
		if !recognized && !p.declined {
			p.bill.charges++
			p.bill.providerKey, p.bill.chargedAt = key, b.now
		}
	})

	switch {
	case p.trouble.Down == "provider":
		return "", errTimeout
	case p.declined:
		return "", errDeclined
	}
	return id, nil
}

// chargeInSteps begins with an empty step, because Resume retries a failed call only if one of its
// steps finished.
func (b *bank) chargeInSteps(ctx context.Context, id string) (string, error) {
	if _, err := idem.Step(ctx, "begin", func(context.Context) (bool, error) { return true, nil }); err != nil {
		return "", err
	}
	return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) { return b.charge(ctx, id) })
}

// sendBill is what the client does. It repeats the call even after an answer.
func (b *bank) sendBill(ctx context.Context, p *payout) {
	p.update(func() {
		if !p.bill.sent {
			p.bill.sent, p.bill.firstSentAt = true, b.now
		}
	})
	if p.kind == billedLater {
		err := b.billLater(ctx, p.id)
		p.notef("enqueuing returned %v", err)
		p.update(func() { p.accepted = err == nil && !callerIn(ctx).isDead() })
		return
	}

	_, err := b.wrapped[p.kind](ctx, p.id)
	p.notef("a call returned %v", err)

	var problem *idem.Error
	isUnknown := errors.Is(err, idem.ErrOutcomeUnknown) && errors.As(err, &problem) && problem.Final
	switch {
	case err == nil:
		p.update(func() { p.bill.toldPaid = true })
	case isUnknown && b.now-p.bill.firstSentAt < rerunWindow:
		p.breaks("an outcome became unknown within the rerun window")
	case p.trouble != (payoutTrouble{}), errors.Is(err, errDeclined):
	case !isUnknown || !b.isListedAsUnknown(p):
		p.breaks("a retry without trouble got no outcome, and its key is not listed as unknown")
	}
}

func (b *bank) isListedAsUnknown(p *payout) bool {
	for unknown, err := range b.operations[p.kind].Unknown(b.t.Context()) {
		if err != nil {
			b.t.Errorf("cannot list the unknown outcomes: %v", err)
		}
		if unknown.Key == p.id {
			return true
		}
	}
	return false
}

// askProvider returns what the provider's export shows, which has even the charges whose keys it
// forgot.
func (p *payout) askProvider() idem.Outcome {
	var charged bool
	p.update(func() {
		p.bill.findings++
		charged = p.bill.charges > 0
	})
	p.notef("  the provider's export has a charge: %v", charged)

	switch {
	case !charged:
		return idem.NotRun()
	case p.kind == billedLater:
		return idem.Succeeded(struct{}{})
	}
	return idem.Succeeded(p.id)
}

func (b *bank) reconcileBill(_ context.Context, id string) (idem.Outcome, error) {
	p := b.payouts[id]
	if p.trouble.Down == "provider" {
		return idem.Outcome{}, errTimeout
	}
	return p.askProvider(), nil
}

// settleBill is what an operator does if the bill's outcome is unknown.
func (b *bank) settleBill(ctx context.Context, p *payout) {
	op, scope := b.operations[p.kind], idem.WithScope(billScope)
	if record, _, _ := op.Inspect(ctx, p.id, scope); record.State == driver.StateUncertain {
		p.notef("resolving returned %v", op.Resolve(ctx, p.id, p.askProvider(), scope, idem.IfUnchanged(record)))
	}
}

func (b *bank) readBillOutcome(ctx context.Context, p *payout) {
	record, _, err := b.operations[p.kind].Inspect(ctx, p.id, idem.WithScope(billScope))
	p.notef("inspecting returned %v, %v", record.State, err)
	p.bill.completed = record.State == driver.StateCompleted
}

// billRules reports, for each rule, whether the bill broke it.
func (p *payout) billRules() map[string]bool {
	mustEnd := p.kind != billedLater || p.accepted
	return map[string]bool{
		"a customer was charged twice":                     p.bill.charges > 1,
		"a caller got a success without a charge":          p.bill.toldPaid && p.bill.charges == 0,
		"a bill has no outcome, although it was settled":   mustEnd && !p.bill.completed,
		"a bill ended without a charge or a declined card": p.bill.completed && p.bill.charges == 0 && !p.declined,
	}
}
