package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
)

// ofBegunWork has what keeps a rerun's failure from hiding the work of an earlier run.
var ofBegunWork = map[string]scenario{
	"order that noted its payment": orderThatNotedItsPayment,
	"check after a noted payment":  checkAfterANotedPayment,
	"window around a payment":      windowAroundAPayment,
	"window around a step":         windowAroundAStep,
}

// nestedPayment returns a function that makes an UntilDone call, whose step runs fn.
func (p *play) nestedPayment(alias idem.Alias, fn func(context.Context) (string, error)) func(context.Context) (string, error) {
	op := newOperation(alias, p.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(endlessWindow))
	pay := value(idem.Wrap(op, "pay", keyOf, func(ctx context.Context, _ string) (string, error) {
		return idem.Step(ctx, "charge", fn)
	}, idem.UntilDone()))
	return func(ctx context.Context) (string, error) { return pay(ctx, p.key) }
}

// orderThatNotedItsPayment leaves a note of each kind, for a payment, a payment in a step, and a job.
func orderThatNotedItsPayment(ctx context.Context, p *play) string {
	card := p.nestedPayment("cards", p.charge)
	voucher := p.nestedPayment("vouchers", func(context.Context) (string, error) { return "voucher", nil })
	jobs := newOperation("emails", p.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
	email := value(idem.Later(jobs, "email", keyOf, func(context.Context, string) error { return nil }, idem.WithInputFingerprint()))
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		value(idem.Step(ctx, "redeem", voucher))
		receipt := value(card(ctx))
		check(errors.Join(email(ctx, p.key), jobs.Drain(ctx)))
		if p.first {
			return "", context.DeadlineExceeded
		}
		return receipt, nil
	})
	if p.first {
		return pay(ctx)
	}
	notes := p.countNestedNotes(ctx, admin.Name{Operation: p.name, Scopes: []string{"pay"}, Key: p.key})
	return fmt.Sprintf("notes: %d; %s", notes, pay(ctx))
}

// soldOutAfter runs fn and then fails in the first play, and is sold out in later ones.
func (p *play) soldOutAfter(fn func(context.Context) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		if !p.first {
			return "", errSoldOut
		}
		_, err := fn(ctx)
		return "", errors.Join(err, errors.New("the order was not saved"))
	}
}

func checkAfterANotedPayment(ctx context.Context, p *play) string {
	_, pay := p.payUntilDone(endlessWindow, p.soldOutAfter(p.nestedPayment("cards", p.charge)))
	return pay(ctx)
}

func (p *play) executeInWindow(ctx context.Context, fn func(context.Context) (string, error)) string {
	op := p.operation(idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(endlessWindow))
	_, err := idem.Execute(ctx, p.key, fn, idem.On(op))
	return outcomeOf(err)
}

// windowAroundAPayment leaves a released call whose owner has a note, but no window.
func windowAroundAPayment(ctx context.Context, p *play) string {
	marked := p.markedAt(ctx, admin.Name{Operation: p.name, Key: p.key}, `idem\.Note c\b`)
	return marked + "; " + p.executeInWindow(ctx, p.soldOutAfter(p.nestedPayment("cards", p.charge)))
}

// windowAroundAStep leaves an interrupted step that's linked to a call without UntilDone.
func windowAroundAStep(ctx context.Context, p *play) string {
	return p.executeInWindow(ctx, p.soldOutAfter(func(ctx context.Context) (string, error) {
		return ordinaryChargeStep(ctx, "provider", p.sendAndLoseReply)
	}))
}
