package programs

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// Each of these entries changes an account's balance by the same amount.
const (
	depositEntry    = "deposit"
	withdrawalEntry = "withdrawal"
)

// answer is what a caller takes as final.
type answer string

const (
	answerPaid     answer = "paid"
	answerDeclined answer = "declined"
)

// withdrawal is the state of a payout that withdraws from an account of its own, which starts
// empty.
type withdrawal struct {
	answers map[answer]bool // of all its callers
}

// withdraw is what the client does. It repeats the call even after an answer, and the funds arrive
// at any time, even between the rollback of a decline and the transaction that stores it.
func (b *bank) withdraw(ctx context.Context, p *payout) {
	switch n := p.random.IntN(10); {
	case n == 0, p.withdrawal.answers[answerDeclined]:
		b.deposit(p)
	case n < 4:
		callerIn(ctx).afterRollback = func() {
			b.deposit(p)
			b.withdrawElsewhere(p)
		}
	}

	err := idem.Do(ctx, p.key(), func(ctx context.Context) error { return b.debit(ctx, p) }, idem.On(b.operations[withdrawn]))
	p.notef("a call returned %v", err)
	if callerIn(ctx).isDead() {
		return
	}
	if !p.receiveAnswer(err) && p.trouble == (payoutTrouble{}) {
		p.breaks("a withdrawal got no answer without trouble")
	}
}

// withdrawElsewhere sends a duplicate to another process.
func (b *bank) withdrawElsewhere(p *payout) {
	ctx, leave := context.WithCancel(b.t.Context())
	defer leave()

	debit := func(ctx context.Context) error { return b.debit(ctx, p) }
	err := idem.Do(withCaller(ctx, p, leave), p.key(), debit, idem.On(b.withdrawalsElsewhere))
	p.notef("  a duplicate returned %v", err)
	p.receiveAnswer(err)
}

// receiveAnswer records what a caller concludes from err, and reports whether that is final.
func (p *payout) receiveAnswer(err error) (isFinal bool) {
	got := answerPaid
	switch {
	case errors.Is(err, errNoFunds):
		got = answerDeclined
	case err != nil:
		return false
	}
	p.update(func() { p.withdrawal.answers[got] = true })
	return true
}

func (b *bank) deposit(p *payout) {
	p.notef("  funds arrive")
	credit := func(ctx context.Context) error { return b.write(ctx, p, depositEntry) }
	// Deposits can overlap, because afterRollback runs in the driver's goroutine, which the engine
	// leaves behind if it's slow.
	if err := idem.Do(b.t.Context(), "deposit of "+p.id, credit, idem.On(b.ledger), idem.WithWait(day)); err != nil {
		b.t.Errorf("cannot deposit for %s: %v", p.id, err)
	}
}

// debit writes its entry and its event before it looks for the funds, so that a decline has both to
// roll back.
func (b *bank) debit(ctx context.Context, p *payout) error {
	if err := b.write(ctx, p, withdrawalEntry); err != nil {
		return err
	}
	if err := b.announce(ctx, p.id); err != nil {
		return err
	}
	if p.trouble.Down == "provider" && !p.trouble.Arrives {
		return errTimeout
	}

	var deposits int
	tx, _ := idemsql.Tx(ctx)
	query := fmt.Sprintf("SELECT COUNT(*) FROM %s WHERE payout = '%s' AND entry = '%s'", b.table, p.id, depositEntry)
	if err := tx.GetContext(ctx, &deposits, query); err != nil {
		return err
	}
	if deposits == 0 {
		return errNoFunds
	}
	return nil
}

// withdrawalRules reports, for each rule, whether the withdrawal broke it.
func (p *payout) withdrawalRules(entries map[string]int) map[string]bool {
	answers, debits := p.withdrawal.answers, entries[withdrawalEntry]
	return map[string]bool{
		"the callers of a withdrawal got different answers": len(answers) > 1,
		"a declined withdrawal changed the balance":         answers[answerDeclined] && debits != 0,
		"a paid withdrawal was not debited exactly once":    answers[answerPaid] && debits != 1,
		"an account is overdrawn":                           debits > entries[depositEntry],
		"a withdrawal and its event disagree":               (debits > 0) != (p.events > 0),
	}
}
