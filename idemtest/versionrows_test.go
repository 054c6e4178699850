package idemtest

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// payingOut is a step whose bank has a search, but no idempotency keys.
func payingOut(name string) body {
	return func(p *Process) func(context.Context) (string, error) {
		transfer := p.Effect("transfer")
		find := func(_ context.Context, reference string) (string, bool, error) {
			id := transfer.Find(reference)
			return id, id != "", nil
		}
		return func(ctx context.Context) (string, error) {
			return idem.StepWithLookup(ctx, name, idem.Provider{KeyPurpose: "bank", SearchLag: time.Hour}, transfer.Do, find)
		}
	}
}

func runningUntilDone(bodies ...body) version {
	return func(p *Process) Call { return untilDone(p, inOrder(bodies...)(p)) }
}

func TestRenameAfterReadingOwnRowsFails(t *testing.T) {
	t.Parallel()
	book, fee := inTxStep("book", withoutEffect), inTxStep("fee", withoutEffect)
	for name, c := range map[string]struct {
		old, broken, safe body
		findings          []string
	}{
		"payout": {
			old: payingOut("pay"), broken: payingOut("send"), safe: inOrder(inStep("screen", withoutEffect), payingOut("pay")),
			findings: []string{"transfer happened 2 times", "was: step pay", "Keep the step's old name"},
		},
		"StepOn": {
			old: inOrder(book, fee), broken: inOrder(inTxStep("record", withoutEffect), fee), safe: fee,
			findings: []string{"runs again", "was: step book", "Keep the step's old name"},
		},
		"type": {
			old: stepReturning(bill{500, 1}), broken: stepReturning(invoice{500, 1}), safe: shipping,
			findings: []string{"was: type " + billName, "WithTypeName"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			insert, load, emptyTable := ownRow()
			refactor{
				old: runningUntilDone(insert, load, c.old), broken: runningUntilDone(insert, load, c.broken), safe: runningUntilDone(insert, load, c.safe),
				findings: c.findings,
			}.check(t, emptyTable)
		})
	}
}

func TestRenameFailsIfAMissingRowEndsTheCallEarly(t *testing.T) {
	t.Parallel()
	insert, load, emptyTable := ownRow()
	ifDue := func(b body) body {
		return func(p *Process) func(context.Context) (string, error) {
			loadRow, pay := load(p), b(p)
			return func(ctx context.Context) (string, error) {
				if _, err := loadRow(ctx); err == nil {
					return pay(ctx)
				}
				return "nothing is due", nil
			}
		}
	}
	refactor{
		old:      running(insert, ifDue(inStep("a", charging))),
		broken:   running(insert, ifDue(inStep("b", charging))),
		findings: []string{"charge happened 2 times", "Keep the step's old name"},
	}.check(t, emptyTable)
}

func TestRowsThatCannotBeRebuiltFailNoCorrectChange(t *testing.T) {
	t.Parallel()
	removed, added := inStep("removed", withoutEffect), inStep("added", withoutEffect)
	first := inStep("first", withoutEffect)

	insert, load, emptyTable := ownRow()
	refactor{old: running(first, insert, load, removed), safe: running(first, added, insert, load)}.check(t, emptyTable)

	insertAndLoad, emptyTable := rowWithRandomID()
	refactor{old: running(insertAndLoad, removed), safe: running(insertAndLoad)}.check(t, emptyTable)
}
