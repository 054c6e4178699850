package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

var ofSettledSteps = map[string]scenario{
	"step settled from code": stoppedSaga(func(ctx context.Context, op *idem.Operation, p *play) error {
		return op.Resolve(ctx, p.key, idem.Succeeded("tr_1"), idem.WithScope("pay out"), idem.AtStep("pay"))
	}),
	"step declined by an operator": stoppedSaga(func(ctx context.Context, _ *idem.Operation, p *play) error {
		declined := admin.FoundStepFailure("pay", "refused", "the account is closed")
		return admin.New(p.store, nil).ResolveStep(ctx, showPayout(ctx, p), declined, admin.Reason{Who: "ann", Why: "test"})
	}),
}

func showPayout(ctx context.Context, p *play) admin.Record {
	return value(admin.New(p.store, nil).Show(ctx, admin.KeyOf(admin.Name{Operation: p.name, Scopes: []string{"pay out"}, Key: p.key})))
}

// storedLastError reads what Show leaves out once a later step has an outcome.
func storedLastError(ctx context.Context, p *play, key driver.Key) string {
	call := value(engine.Inspect(ctx, p.store, key))
	last := value(engine.ReadLastFailure(ctx, p.store, &call.Record))
	return value(envelope.Parse(value(envelope.Open(last.Failure)))).Text
}

// stoppedSaga leaves a resumable call with a finished StepOn if the store has transactions, the
// last error of a resumed run, and a payment that an operator settled.
func stoppedSaga(settle func(context.Context, *idem.Operation, *play) error) scenario {
	return func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtLeastOnce, idem.ReplayableSentinel("refused", errRefused))
		payOut := value(idem.Wrap(op, "pay out", eventID, func(ctx context.Context, _ event) (string, error) {
			reserve := func() (string, error) { return idem.Step(ctx, "reserve", p.charge) }
			if p.store.Capabilities().Guarantees.Has(idem.ExactlyOnce) {
				ledger := newOperation("ledger", p.store, idem.ExactlyOnce)
				reserve = func() (string, error) { return idem.StepOn(ctx, ledger, "reserve", p.charge) }
			}
			if _, err := reserve(); err != nil {
				return "", err
			}
			return idem.Step(ctx, "pay", func(context.Context) (string, error) { return "", errors.New("the bank is down") })
		}, idem.Resumable(), idem.WithInputFingerprint()))

		if p.first {
			answer := describe(payOut(ctx, event{p.key, 500}))
			check(errors.Join(op.Resolve(ctx, p.key, idem.NotRun(), idem.WithScope("pay out")), op.ResumeOnce(ctx), settle(ctx, op, p)))
			return answer
		}

		shown := showPayout(ctx, p)
		lastError := storedLastError(ctx, p, shown.Stored)
		id, err := payOut(ctx, event{p.key, 500})
		return fmt.Sprintf("%s was settled after %q; %s, refused: %v",
			shown.SettledStep.Name, lastError, describe(id, err), errors.Is(err, errRefused))
	}
}
