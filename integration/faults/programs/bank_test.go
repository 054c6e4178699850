package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	payoutLease = 10 * time.Minute
	bankSize    = 500 // how many payouts share the stores, and so their clocks

	kvInMemory testenv.Name = "kv"
)

func TestPayoutPrograms(t *testing.T) {
	t.Parallel()
	allstores.Each(t, append([]testenv.Name{kvInMemory, testenv.Mongo}, allstores.Usual...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		if name != stores.InMemory {
			awaitTurn(t)
		}
		seed := cmp.Or(*seedFlag, 1)
		count := paymentCount()
		if *countFlag == 0 {
			count = max(count, 2*8*int(payoutKinds)) // eight tenants of each kind, for each of two seeds
		}
		size := min(bankSize, (count+1)/2) // two seeds at least
		for left := count; left > 0 && !t.Failed(); left -= size {
			play := func(t *testing.T) {
				t.Helper()
				newBank(t, name, seed, min(left, size)).play(seed)
			}
			if name == stores.InMemory {
				synctest.Test(t, play)
			} else {
				t.Run(fmt.Sprint("seed ", seed), play)
			}
			seed++
		}
	})
}

// bank has payouts that go through the same rounds. Between two rounds, minutes or weeks pass. Its
// ledger is a SQL database, which is also the store of the payouts if that has transactions.
type bank struct {
	t       *testing.T
	jump    func(time.Duration) (keys, ledger driver.Driver)
	now     time.Duration // how much time has passed
	table   string        // of the entries
	payouts map[string]*payout
	inOrder []*payout

	// The present process.
	ledger, events, requests *idem.Operation
	operations               [payoutKinds]*idem.Operation
	wrapped                  [payoutKinds]func(context.Context, string) (string, error)
	announce, schedule       func(context.Context, string) error
	billLater                func(context.Context, string) error

	withdrawalsElsewhere *idem.Operation // in another process
}

func newBank(t *testing.T, name testenv.Name, seed uint64, size int) *bank {
	t.Helper()
	b := &bank{t: t, table: testenv.UniqueName(), payouts: map[string]*payout{}}
	for i := range size {
		p := newPayout(seed, i)
		b.payouts[p.id] = p
		b.inOrder = append(b.inOrder, p)
	}

	var jumpKeys jumpFunc
	if name == kvInMemory {
		jumpKeys = newJumpingKV(t, new(kvmem.Backend))
	} else {
		jumpKeys = newJumpingStore(t, name)
	}
	if slices.Contains(allstores.Databases, name) {
		b.jump = func(d time.Duration) (keys, ledger driver.Driver) {
			keys = jumpKeys(d)
			return keys, keys
		}
		return b
	}

	jumpLedger := newJumpingStore(t, testenv.SQLite)
	b.jump = func(d time.Duration) (keys, ledger driver.Driver) { return jumpKeys(d), jumpLedger(d) }
	return b
}

func (b *bank) play(seed uint64) {
	ctx := b.t.Context()
	random := rand.New(rand.NewPCG(seed, 0))
	pauses := [rounds]time.Duration{20 * time.Minute, 2 * time.Hour, 23 * time.Hour, 3 * day, 15 * day}

	b.pass(0)
	b.exec("CREATE TABLE " + b.table + " (payout VARCHAR(40) NOT NULL, entry VARCHAR(40) NOT NULL)")
	defer b.exec("DROP TABLE " + b.table)

	for round, pause := range random.Perm(rounds) {
		b.each(func(p *payout) {
			p.drawTrouble()
			switch n := p.random.IntN(4); {
			case round == 0, n == 0, p.kind == reordered, p.kind == withdrawn:
				b.call(ctx, p)
			case n == 1:
				b.operate(ctx, p)
			}
		})
		b.pass(pauses[pause])
		if random.IntN(2) == 0 {
			b.resume()
			b.pass(2 * payoutLease)
		}
	}

	// The trouble ends. Resume gives up old calls, an operator lets them run again, and then their
	// events are sent.
	b.each(func(p *payout) { p.trouble = payoutTrouble{} })
	for range 3 {
		b.pass(2 * time.Hour)
		b.each(func(p *payout) {
			b.operate(ctx, p)
			if slices.Contains([]payoutKind{nested, reordered, withdrawn, billed, billedResumably}, p.kind) {
				b.call(ctx, p)
			}
		})
		b.resume()
	}
	b.each(func(p *payout) {
		if p.kind.isBill() {
			b.readBillOutcome(ctx, p)
		}
	})
	b.report(seed)
}

// report fails the test with one payout of each kind for each rule that was broken.
func (b *bank) report(seed uint64) {
	var rows []struct {
		Payout string `db:"payout"`
		Entry  string `db:"entry"`
	}
	b.inTransaction(func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return tx.SelectContext(ctx, &rows, "SELECT payout, entry FROM "+b.table)
	})
	entries := map[string]map[string]int{}
	for _, p := range b.inOrder {
		entries[p.id] = map[string]int{}
	}
	for _, row := range rows {
		entries[row.Payout][row.Entry]++
	}

	reported := map[string]bool{}
	var refused, declinedWithFunds, settled int
	for _, p := range b.inOrder {
		for _, rule := range p.check(entries[p.id]) {
			if finding := fmt.Sprint(p.kind, rule); !reported[finding] {
				reported[finding] = true
				b.t.Errorf("%s\nseed %d, with the entries %v: %v", rule, seed, entries[p.id], p)
			}
		}
		if p.refused {
			refused++
		}
		if p.withdrawal.answers[answerDeclined] && entries[p.id][depositEntry] > 0 {
			declinedWithFunds++
		}
		settled += p.bill.findings
	}
	b.t.Logf("%d payouts have left %d entries, and %d unknown outcomes", len(b.inOrder), len(rows), refused)
	b.t.Logf("%d declines were followed by a deposit, and the provider was asked about %d late bills", declinedWithFunds, settled)
}

func (b *bank) inTransaction(f func(context.Context) error) {
	testenv.Must(b.t, idem.Do(b.t.Context(), testenv.UniqueName(), f, idem.On(b.ledger)))
}

// exec runs a statement outside of a transaction.
func (b *bank) exec(statement string) {
	_, ledger := b.jump(0)
	_, err := ledger.(*idemsql.Store).DB().ExecContext(b.t.Context(), statement)
	testenv.Must(b.t, err)
	b.pass(0)
}

// each calls f for all payouts, and waits for what continues in the background.
func (b *bank) each(f func(*payout)) {
	var all sync.WaitGroup
	for kind := range payoutKinds {
		all.Go(func() {
			for _, p := range b.inOrder {
				if p.kind == kind {
					f(p)
				}
			}
		})
	}
	all.Wait()
	b.drain()
}

func (b *bank) drain() {
	for _, op := range append(b.operations[:], b.ledger, b.events, b.withdrawalsElsewhere) {
		_ = op.Drain(b.t.Context()) // a fault can make idem give up on an outcome
	}
}

// resume runs the unfinished calls that are due.
func (b *bank) resume() {
	var all sync.WaitGroup
	for _, op := range []*idem.Operation{
		b.operations[resumed], b.operations[reconciled], b.operations[scheduled], b.operations[billedResumably], b.operations[billedLater], b.events,
	} {
		all.Go(func() {
			if err := resumeDespiteTimeouts(b.t, op); err != nil {
				b.t.Error(err)
			}
		})
	}
	all.Wait()
	b.drain()
}

// resumeDespiteTimeouts calls ResumeOnce, and again if a request to the store has timed out, as one
// can on a busy machine.
func resumeDespiteTimeouts(t *testing.T, op *idem.Operation) error {
	t.Helper()
	for try := 1; ; try++ {
		err := op.ResumeOnce(t.Context())
		if try == repeats || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		t.Logf("inconclusive because of a stall: ResumeOnce runs again after %v", err)
	}
}

// pass lets time pass, purges the stores, and starts a new process.
func (b *bank) pass(d time.Duration) {
	b.now += d
	keys, ledger := b.jump(d)
	for _, store := range []driver.Driver{keys, ledger} {
		if purger, ok := driver.As[driver.Purger](store); ok {
			_, err := purger.Purge(b.t.Context(), driver.PurgeParams{Limit: 20 * bankSize})
			testenv.Must(b.t, err)
		}
	}
	b.start(&troubled{keys}, &troubled{ledger})
	for _, p := range b.inOrder {
		if d > 0 {
			p.notef("%v pass", d)
		}
	}
}

func (b *bank) start(keys, ledger driver.Driver) {
	t := b.t
	operation := func(alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
		return stores.Operation(t, alias, store, g, append(opts, requiredOptions(g)...)...)
	}
	leased := func(alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
		return operation(alias, store, g, append(opts,
			idem.WithLeaseTTL(payoutLease), idem.WithMaxLease(payoutLease),
			idem.ReplayableSentinel("declined", errDeclined), idem.ReplayableSentinel("funds", errNoFunds),
			idem.WithResumeValues(saveCaller, b.restoreCaller),
		)...)
	}
	notRun := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })

	withdrawals := func() *idem.Operation {
		// The outcome has to outlast the program. A withdrawal that succeeded is kept forever.
		return operation("withdrawals", ledger, idem.ExactlyOnce, idem.WithFailurePolicy(idem.PolicyCache),
			idem.ReplayableSentinel("funds", errNoFunds), idem.WithRetention(idem.RetainForever), idem.WithFailureRetention(100*day))
	}
	bills := func(alias idem.Alias, opts ...idem.OperationOption) *idem.Operation {
		return leased(alias, keys, idem.AtLeastOnce, append(opts, idem.WithRerunWindow(rerunWindow), idem.WithRetention(100*day))...)
	}

	b.ledger = operation("ledger", ledger, idem.ExactlyOnce)
	b.events = leased("events", ledger, idem.AtLeastOnce)
	b.requests = operation("requests", stores.Memory(t), idem.AtLeastOnce)
	b.operations = [payoutKinds]*idem.Operation{
		resumed:    leased("resumed", keys, idem.AtLeastOnce),
		reconciled: leased("reconciled", keys, idem.AtMostOnce, notRun, idem.WithRetention(day)),
		scheduled:  leased("scheduled", keys, idem.AtLeastOnce, idem.WithConcurrentJobs(2)),
		nested:     leased("nested", keys, idem.AtLeastOnce, idem.WithRetention(100*day)),
		reordered:  operation("orders", ledger, idem.ExactlyOnce),
		withdrawn:  withdrawals(),

		billed:          bills("bills"),
		billedResumably: bills("resumable bills", idem.WithReconcile(b.reconcileBill)),
		billedLater:     bills("later bills"),
	}
	b.withdrawalsElsewhere = withdrawals()

	key := idem.KeyOf(func(id string) string { return b.payouts[id].key() })
	var err error
	for _, kind := range []payoutKind{resumed, reconciled} {
		b.wrapped[kind], err = idem.Wrap(b.operations[kind], "pay out", key, b.payOut, idem.Resumable())
		testenv.Must(t, err)
	}
	b.schedule, err = idem.Later(b.operations[scheduled], "pay out", key, func(ctx context.Context, id string) error {
		return testenv.ErrorOf(b.payOut(ctx, id))
	})
	testenv.Must(t, err)

	byID := idem.KeyOf(func(id string) string { return id })
	b.wrapped[billed], err = idem.Wrap(b.operations[billed], billScope, byID, b.charge)
	testenv.Must(t, err)
	b.wrapped[billedResumably], err = idem.Wrap(b.operations[billedResumably], billScope, byID, b.chargeInSteps, idem.Resumable(), idem.WithConcurrentResumes(2))
	testenv.Must(t, err)
	b.billLater, err = idem.Later(b.operations[billedLater], billScope, byID, func(ctx context.Context, id string) error {
		return testenv.ErrorOf(b.charge(ctx, id))
	})
	testenv.Must(t, err)

	name, opts := "announce", []idem.WrapOption(nil)
	if b.now > day { // a deployment has renamed the function
		name, opts = "publish", []idem.WrapOption{idem.WithFormerName(name)}
	}
	b.announce, err = idem.Later(b.events, name, byID, b.send, append(opts, idem.WithoutFingerprint())...)
	testenv.Must(t, err)
}
