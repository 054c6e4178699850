package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
)

// In these scenarios, the provider has no idempotency keys, so a second request would be an effect.
var ofSlowPayments = map[string]scenario{
	"debit that waits":         debitThatWaits,
	"debit that was woken":     debitThatWasWoken,
	"debit beyond its window":  debitBeyondItsWindow,
	"hold that was woken":      holdThatWasWoken,
	"debit that cannot wait":   debitThatCannotWait,
	"payout that was put off":  payoutThatWasPutOff,
	"nested call that is kept": nestedCallThatIsKept,

	"payout that was withdrawn": payoutThatWasWithdrawn,
	"backup that was held back": backupThatWasHeldBack,
	"order around a debit":      orderAroundADebit,
	"dead letter with a spare":  deadLetterWithASpare,

	"step that came early":     stepThatCameEarly,
	"order that began a debit": orderThatBeganADebit,
	"debit with a caller":      debitWithACaller,
}

var bankWithoutKeys = idem.Provider{KeyPurpose: "provider", SearchLag: time.Second}

// awaitSearch lets the last request of a fixture, which is a minute old, become visible.
func awaitSearch() { time.Sleep(2 * bankWithoutKeys.SearchLag) }

// marked reports whether the owner of the scenario's call matches a pattern.
func (p *play) marked(ctx context.Context, pattern string) string {
	return p.markedAt(ctx, admin.Name{Operation: p.name, Scopes: []string{"pay"}, Key: p.key}, pattern)
}

func (p *play) markedAt(ctx context.Context, name admin.Name, pattern string) string {
	owner := value(engine.Inspect(ctx, p.store, admin.KeyOf(name))).Record.Owner
	return fmt.Sprint("marked: ", regexp.MustCompile(pattern).MatchString(owner))
}

// debit is a payment that's processing in the first play, and paid in later ones.
type debit struct {
	op   *idem.Operation
	call func(context.Context, string) (string, error)

	duringLookup func()
	key, foundBy string
}

func (p *play) newDebit(window time.Duration, opts ...idem.OperationOption) *debit {
	d := &debit{key: p.key, duringLookup: func() {}}
	send := func(ctx context.Context, _ string) (string, error) {
		value(p.charge(ctx))
		return "", &idem.Waiting{ID: "pi_7"}
	}
	find := func(ctx context.Context, _ string) (string, bool, error) {
		d.duringLookup()
		if d.foundBy = idem.WaitingFor(ctx); p.first {
			return "", true, &idem.Waiting{ID: "pi_7"}
		}
		return "receipt", true, nil
	}
	usual := []idem.OperationOption{idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(window)}
	d.op = p.operation(idem.AtLeastOnce, append(usual, opts...)...)
	d.call = value(idem.Wrap(d.op, "pay", keyOf, func(ctx context.Context, _ string) (string, error) {
		return idem.StepWithLookup(ctx, "charge", bankWithoutKeys, send, find)
	}, idem.UntilDone()))
	return d
}

func (d *debit) pay(ctx context.Context) string {
	_, err := d.call(ctx, d.key)
	return outcomeOf(err)
}

func (d *debit) finish(ctx context.Context) string {
	awaitSearch()
	outcome := d.pay(ctx)
	return fmt.Sprintf("%s, found by %q", outcome, d.foundBy)
}

// debitThatWaits leaves an accepted request with its ID, and the notes of a run that only asked about it.
func debitThatWaits(ctx context.Context, p *play) string {
	d := p.newDebit(endlessWindow)
	if p.first {
		d.pay(ctx)
		return d.pay(ctx)
	}
	return p.marked(ctx, `idem\.Note .*~\w+,w=.*@`) + "; " + d.finish(ctx)
}

// debitThatWasWoken leaves the mark of a wake that arrived during a run, and the note of one that arrived after it.
func debitThatWasWoken(ctx context.Context, p *play) string {
	d := p.newDebit(endlessWindow)
	if p.first {
		d.duringLookup = func() { check(d.op.Wake(ctx, "pay", p.key)) }
		d.pay(ctx)
		d.pay(ctx)
		return describe("woken", d.op.Wake(ctx, "pay", p.key))
	}
	return p.marked(ctx, `^idem\.RunNow.*idem\.Note \w*w`) + "; " + d.finish(ctx)
}

// hasFailed makes a call whose other outcomes depend on the fixture's age, because its first run can't be moved.
func hasFailed(ctx context.Context, pay func(context.Context) string) string {
	awaitSearch()
	return fmt.Sprint("failed: ", pay(ctx) == "failed")
}

// debitBeyondItsWindow leaves a call whose owner names a longer window than the function has.
func debitBeyondItsWindow(ctx context.Context, p *play) string {
	const window = time.Second
	d := p.newDebit(window)
	if p.first {
		d.pay(ctx)
		time.Sleep(2 * window)
		return d.pay(ctx)
	}
	return p.marked(ctx, `idem\.RerunWindow \d+h`) + "; " + hasFailed(ctx, d.pay)
}

// chargeWithoutReply is a step whose every request is paid, and whose search finds it.
func (p *play) chargeWithoutReply(ctx context.Context) (string, error) {
	send := func(ctx context.Context, _ string) (string, error) {
		value(p.charge(ctx))
		return "", context.DeadlineExceeded
	}
	find := func(context.Context, string) (string, bool, error) { return "receipt", true, nil }
	return idem.StepWithLookup(ctx, "charge", bankWithoutKeys, send, find)
}

// holdThatWasWoken leaves the hold of a call that is still asking, after a wake.
func holdThatWasWoken(ctx context.Context, p *play) string {
	const window = time.Second
	op, pay := p.payUntilDone(window, p.chargeWithoutReply)
	if p.first {
		pay(ctx)
		time.Sleep(2 * window)
		pay(ctx)
		return describe("woken", op.Wake(ctx, "pay", p.key))
	}
	return p.marked(ctx, `\(idem\.Lookup\).*idem\.Note \w*w`) + "; " + hasFailed(ctx, pay)
}

// debitThatCannotWait leaves a call that was stopped because an ordinary step returned Waiting.
func debitThatCannotWait(ctx context.Context, p *play) string {
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		return ordinaryChargeStep(ctx, "provider", func(ctx context.Context, _ string) (string, error) {
			value(p.charge(ctx))
			return "", &idem.Waiting{ID: "pi_7"}
		})
	})
	if p.first {
		return pay(ctx)
	}
	return p.marked(ctx, `idem\.Note \w*x`) + "; " + pay(ctx)
}

// payoutThatWasPutOff leaves a step whose note says that its provider accepted no request.
func payoutThatWasPutOff(ctx context.Context, p *play) string {
	requests := 0
	send := func(context.Context, string) (string, error) {
		if requests++; p.first {
			return "", idem.NotAccepted(errors.New("too many requests"))
		}
		return "receipt", nil
	}
	find := func(context.Context, string) (string, bool, error) { return "", false, nil }
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		value(idem.Step(ctx, "reserve", p.charge))
		return idem.StepWithLookup(ctx, "charge", bankWithoutKeys, send, find)
	})
	if p.first {
		return pay(ctx)
	}
	awaitSearch()
	outcome := pay(ctx)
	return fmt.Sprintf("%s; requests: %d", outcome, requests)
}

// nestedCallThatIsKept leaves a nested call that timed out after a lookup, and whose release kept its owner.
func nestedCallThatIsKept(ctx context.Context, p *play) string {
	transfers := newOperation("transfers", p.store, idem.AtLeastOnce)
	send := func(ctx context.Context, _ string) (string, error) { return p.charge(ctx) }
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		value(chargeStep(ctx, "provider", send))
		return idem.Execute(ctx, p.key, func(context.Context) (string, error) {
			if p.first {
				return "", context.DeadlineExceeded
			}
			return "transfer", nil
		}, idem.On(transfers))
	})
	if p.first {
		return pay(ctx)
	}
	return p.markedAt(ctx, admin.Name{Operation: "transfers", Key: p.key}, `.`) + "; " + pay(ctx)
}

// payoutThatWasWithdrawn leaves a withdrawn step, and a fallback whose reply was lost.
func payoutThatWasWithdrawn(ctx context.Context, p *play) string {
	send := func(ctx context.Context, _ string) (string, error) {
		if p.first {
			return "", idem.NotAccepted(errors.New("connection refused"))
		}
		return p.charge(ctx)
	}
	find := func(context.Context, string) (string, bool, error) { return "", false, nil }
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		receipt, err := idem.StepWithLookup(ctx, "first provider", bankWithoutKeys, send, find)
		if err != nil && idem.Withdraw(ctx, "first provider") {
			return p.chargeWithoutReply(ctx)
		}
		return receipt, err
	})
	if !p.first {
		awaitSearch()
	}
	return pay(ctx)
}

// backupThatWasHeldBack leaves a payment whose reply was lost, and a nested call that was kept from paying in its place.
func backupThatWasHeldBack(ctx context.Context, p *play) string {
	backups := newOperation("backups", p.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(endlessWindow))
	backup := value(idem.Wrap(backups, "pay", keyOf, func(ctx context.Context, _ string) (string, error) {
		return p.chargeWithoutReply(ctx)
	}, idem.UntilDone()))
	usesBackup := false
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		if usesBackup {
			return backup(ctx, p.key)
		}
		return p.chargeWithoutReply(ctx)
	})
	if p.first {
		pay(ctx)
		usesBackup = true
		return pay(ctx)
	}
	awaitSearch()
	check(errors.Join(backups.ResumeOnce(ctx), backups.Drain(ctx)))
	return pay(ctx)
}

// orderAroundADebit leaves a call that waits for a nested one, which remembers it.
func orderAroundADebit(ctx context.Context, p *play) string {
	d := p.newDebit(endlessWindow)
	orders := newOperation("orders", p.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(endlessWindow))
	order := value(idem.Wrap(orders, "order", keyOf, d.call, idem.UntilDone()))
	if p.first {
		_, _ = order(ctx, p.key)
		return describe("waiting", orders.Drain(ctx))
	}
	notes := p.countNestedNotes(ctx, admin.Name{Operation: p.name, Scopes: []string{"pay"}, Key: p.key})
	awaitSearch()
	return fmt.Sprintf("notes: %d; %s", notes, describe(order(ctx, p.key)))
}

// debitWithACaller leaves a nested call whose note names the call that began it.
func debitWithACaller(ctx context.Context, p *play) string {
	if p.first {
		return orderAroundADebit(ctx, p)
	}
	return p.marked(ctx, `idem\.Note \w*:<\w{6}`) + "; " + orderAroundADebit(ctx, p)
}

// stepThatCameEarly leaves a call whose last run came to a new step with a lookup, and never to its open one.
func stepThatCameEarly(ctx context.Context, p *play) string {
	takesNewPath := false
	send := func(ctx context.Context, _ string) (string, error) { return p.charge(ctx) }
	find := func(context.Context, string) (string, bool, error) { return "", false, nil }
	_, pay := p.payUntilDone(endlessWindow, func(ctx context.Context) (string, error) {
		if takesNewPath {
			return idem.StepWithLookup(ctx, "backup", bankWithoutKeys, send, find)
		}
		return p.chargeWithoutReply(ctx)
	})
	if p.first {
		pay(ctx)
		takesNewPath = true
		return pay(ctx)
	}
	awaitSearch()
	return p.marked(ctx, `idem\.Note \w*e`) + "; " + pay(ctx)
}

// orderThatBeganADebit leaves a call that waits for a nested one whose record will expire, with a copy that has no outcome.
func orderThatBeganADebit(ctx context.Context, p *play) string {
	d := p.newDebit(time.Hour, idem.WithRetention(48*time.Hour))
	orders := newOperation("orders", p.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(time.Hour))
	order := value(idem.Wrap(orders, "order", keyOf, d.call, idem.UntilDone()))
	place := func(ctx context.Context) string {
		_, err := order(ctx, p.key)
		return outcomeOf(err)
	}
	if p.first {
		place(ctx)
		return describe("waiting", orders.Drain(ctx))
	}
	name := admin.Name{Operation: "orders", Scopes: []string{"order"}, Key: p.key}
	return fmt.Sprintf("copies: %d; %s; %s", p.countNestedNotes(ctx, name), p.markedAt(ctx, name, `idem\.Note \w*c`), hasFailed(ctx, place))
}

// deadLetterWithASpare leaves a job that failed after a nested call, with a copy of that call's result and its spare.
func deadLetterWithASpare(ctx context.Context, p *play) string {
	op, cards := p.operation(idem.AtLeastOnce), newOperation("cards", p.store, idem.AtLeastOnce)
	announce := value(idem.Later(op, "announce", eventID, func(ctx context.Context, _ event) error {
		value(idem.Execute(ctx, p.key, p.charge, idem.On(cards)))
		return idem.Permanent(errRefused)
	}, idem.WithInputFingerprint()))
	check(errors.Join(announce(ctx, event{p.key, 700}), op.Drain(ctx)))

	name := admin.Name{Operation: p.name, Scopes: []string{"announce", "idem.Later"}, Key: p.key}
	shown := value(admin.New(p.store, nil).Show(ctx, admin.KeyOf(name)))
	return fmt.Sprintf("notes: %d; dead letter: %v", p.countNestedNotes(ctx, name), shown.Call.DeadLetter)
}

func (p *play) countNestedNotes(ctx context.Context, name admin.Name) (n int) {
	call := value(engine.Inspect(ctx, p.store, admin.KeyOf(name))).Record
	keeper, _ := driver.As[driver.StepKeeper](p.store)
	for _, step := range value(keeper.Steps(ctx, driver.StepsParams{Key: call.Key, Generation: call.Generation})).Steps {
		if step.Name == "idem.nested" {
			n++
		}
	}
	return n
}
