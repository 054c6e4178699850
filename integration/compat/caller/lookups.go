package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem"
)

var ofLookups = map[string]scenario{
	"step that noted its key": stepThatNotedItsKey,
	"call that noted its key": callThatNotedItsKey,
	"lookup that timed out":   lookupThatTimedOut,
	"lookup after its window": lookupAfterItsWindow,
	"lookup in a second run":  lookupInASecondRun,
	"check before a charge":   checkBeforeACharge,
	"timeout before a charge": timeoutBeforeACharge,
}

type sendFunc = func(ctx context.Context, key string) (string, error)

func chargeStep(ctx context.Context, purpose string, send sendFunc) (string, error) {
	provider := idem.Provider{KeyPurpose: purpose, Deduplicates: true, SearchLag: time.Hour}
	cannotSearch := func(context.Context, string) (string, bool, error) { return "", false, context.DeadlineExceeded }
	return idem.StepWithLookup(ctx, "charge", provider, send, cannotSearch)
}

func ordinaryChargeStep(ctx context.Context, purpose string, send sendFunc) (string, error) {
	return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) { return send(ctx, stepKey(ctx, purpose)) })
}

func stepKey(ctx context.Context, purpose string) string {
	attempt, _ := idem.FromContext(ctx)
	return attempt.StepKey(purpose)
}

// sendAndLoseReply charges and times out in the first play. After that, the provider recognizes the request.
func (p *play) sendAndLoseReply(ctx context.Context, _ string) (string, error) {
	if !p.first {
		return "receipt", nil
	}
	_, _ = p.charge(ctx)
	return "", context.DeadlineExceeded
}

// endlessWindow outlasts a fixture, whose first run can't be moved.
const endlessWindow = 100 * 365 * 24 * time.Hour

// payUntilDone wraps fn, and returns a function that calls it and tells how the call ended.
func (p *play) payUntilDone(window time.Duration, fn func(context.Context) (string, error)) (*idem.Operation, func(context.Context) string) {
	op := p.operation(idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(window))
	pay := value(idem.Wrap(op, "pay", keyOf, func(ctx context.Context, _ string) (string, error) { return fn(ctx) }, idem.UntilDone()))
	return op, func(ctx context.Context) string {
		_, err := pay(ctx, p.key)
		return outcomeOf(err)
	}
}

func outcomeOf(err error) string {
	switch {
	case err == nil:
		return "paid"
	case errors.As(err, new(*idem.ReplayedError)):
		return "failed"
	case errors.Is(err, idem.ErrOutcomeUnknown):
		return "unknown"
	default:
		return "unfinished"
	}
}

var errSoldOut = idem.Permanent(errors.New("sold out"))

// stepThatNotedItsKey leaves an ordinary step that timed out. Later versions of the function adopt a lookup
// with another purpose.
func stepThatNotedItsKey(ctx context.Context, p *play) string {
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		if p.first {
			return ordinaryChargeStep(ctx, "provider", p.sendAndLoseReply)
		}
		return chargeStep(ctx, "another purpose", p.sendAndLoseReply)
	})
	return pay(ctx)
}

// callThatNotedItsKey leaves a request outside of steps that timed out after a step. Later versions of the
// function fail before that request.
func callThatNotedItsKey(ctx context.Context, p *play) string {
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		_, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })
		if err == nil && p.first {
			return p.sendAndLoseReply(ctx, stepKey(ctx, "provider"))
		}
		return "", errors.Join(err, errSoldOut)
	})
	return pay(ctx)
}

// checkBeforeACharge leaves a step that timed out. Later versions of the function fail in a new first step.
func checkBeforeACharge(ctx context.Context, p *play) string {
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		if p.first {
			return ordinaryChargeStep(ctx, "provider", p.sendAndLoseReply)
		}
		return idem.Step(ctx, "stock", func(ctx context.Context) (string, error) { return stepKey(ctx, "warehouse"), errSoldOut })
	})
	return pay(ctx)
}

// timeoutBeforeACharge adds a run that reaches no step to the call of [checkBeforeACharge].
func timeoutBeforeACharge(ctx context.Context, p *play) string {
	p.name = "check before a charge"
	_, pay := p.payUntilDone(endlessWindow, func(context.Context) (string, error) { return "", context.DeadlineExceeded })
	return pay(ctx)
}

// lookupThatTimedOut leaves a step with a lookup, and its marker.
func lookupThatTimedOut(ctx context.Context, p *play) string {
	op, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		return chargeStep(ctx, "provider", p.sendAndLoseReply)
	})
	needsFence := !p.first && errors.Is(op.Resolve(ctx, p.key, idem.NotRun(), idem.WithScope("pay")), idem.ErrConfig)
	return fmt.Sprintf("%s; needs a fence: %v", pay(ctx), needsFence)
}

// lookupInASecondRun leaves a step with a lookup, whose note says that an earlier run may have sent a request
// outside of steps.
func lookupInASecondRun(ctx context.Context, p *play) string {
	reachesStep := !p.first
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		if !reachesStep {
			return "", context.DeadlineExceeded
		}
		return chargeStep(ctx, "provider", p.sendAndLoseReply)
	})
	if p.first {
		pay(ctx)
		reachesStep = true
	}
	return pay(ctx)
}

// lookupAfterItsWindow leaves the hold of a call that is still asking.
func lookupAfterItsWindow(ctx context.Context, p *play) string {
	const window = time.Second
	op, pay := p.payUntilDone(window, func(ctx context.Context) (string, error) {
		return chargeStep(ctx, "provider", p.sendAndLoseReply)
	})
	if p.first {
		pay(ctx)
		time.Sleep(2 * window)
		return pay(ctx)
	}
	record, _, err := op.Inspect(ctx, p.key, idem.WithScope("pay"))
	check(err)
	return fmt.Sprintf("%s; marked: %v", pay(ctx), strings.Contains(record.Owner, "(idem.Lookup)"))
}
