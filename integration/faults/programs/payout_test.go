package programs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// payoutKind says how a payout is called.
type payoutKind int

const (
	resumed         payoutKind = iota // as in docs/how-to/build-a-saga.md
	reconciled                        // the same under AtMostOnce
	scheduled                         // it is a function of Later
	nested                            // inside a request, with WithOuterScope; its client repeats it
	reordered                         // it is an ExactlyOnce order, whose key is used for one request after another
	withdrawn                         // it is an ExactlyOnce withdrawal, whose decline is final; see withdrawal_test.go
	billed                            // it is a charge with a rerun window, which its client repeats; see billing_test.go
	billedResumably                   // the same with steps, Resume, and a reconciler
	billedLater                       // the same as a job
	payoutKinds
)

func (k payoutKind) String() string {
	return [...]string{
		"resumed", "reconciled", "scheduled", "nested", "reordered", "withdrawn", "billed", "billed resumably", "billed later",
	}[k]
}

func (k payoutKind) isBill() bool { return k == billed || k == billedResumably || k == billedLater }

// usualRequests returns about how many requests a call sends to the stores.
func (k payoutKind) usualRequests() int {
	switch k {
	case withdrawn, billed:
		return 2
	default:
		return 10
	}
}

// shortestBooking is how long a booking protects its step at least.
const shortestBooking = 3*day - payoutLease

var errNoFunds = errors.New("no funds")

// payout is a program that reserves, pays and books, and announces the booking.
type payout struct {
	id     string
	kind   payoutKind
	tenant [3]string // an organisation, a team and a user
	order  string    // other tenants have it too
	random *rand.Rand

	lacksFunds bool // the ledger refuses the reservation
	declined   bool // the provider refuses the payment
	rejected   bool // the broker refuses the event

	mu      sync.Mutex
	story   []string
	broken  string // the first rule that was broken
	trouble payoutTrouble
	faults  atomic.Int64 // how many calls have met the fault of the round

	accepted bool                     // Later has stored the payout
	ended    bool                     // a run has returned an answer
	refused  bool                     // a step of StepOn was refused for good
	doubts   map[string]time.Duration // for each step, when a run that may have committed it was first interrupted
	payments map[string]bool          // the keys that the provider has paid
	events   int                      // how often the broker has taken or rejected the event

	withdrawal withdrawal
	bill       bill
}

// payoutTrouble is what goes wrong in one round.
type payoutTrouble struct {
	Down    string // "provider", "ledger", "broker" or ""
	Fault   string // what a call does at a request to a store: "leaves", "dies" or ""
	Request int    // the number of that request
	Arrives bool   // the store carries it out
}

func newPayout(seed uint64, i int) *payout {
	digit := func(bit int) string { return strconv.Itoa(1 + i>>bit&1) }

	// Each seed starts with another kind, so that even a short run has a withdrawal and a bill.
	first := payoutKind((seed - 1) % uint64(payoutKinds) * uint64(withdrawn))
	p := &payout{
		id: fmt.Sprint("payout-", i), kind: (first + payoutKind(i/8)) % payoutKinds, random: rand.New(rand.NewPCG(seed, uint64(i)+1)),
		tenant: [3]string{digit(0), digit(1), digit(2)}, order: strconv.Itoa(i / 8),
		doubts: map[string]time.Duration{}, payments: map[string]bool{},
		withdrawal: withdrawal{answers: map[answer]bool{}},
	}
	p.lacksFunds = p.random.IntN(20) == 0
	p.declined = p.random.IntN(5) == 0
	p.rejected = p.random.IntN(10) == 0
	return p
}

func (p *payout) key() string { return idem.JoinKey(p.tenant[0], p.tenant[1], p.tenant[2], p.order) }

func (p *payout) String() string {
	return fmt.Sprintf("%s, %v, of tenant %v:\n  %s", p.id, p.kind, p.tenant, strings.Join(p.story, "\n  "))
}

// update changes the payout under its mutex.
func (p *payout) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *payout) notef(format string, args ...any) {
	p.update(func() { p.story = append(p.story, fmt.Sprintf(format, args...)) })
}

func (p *payout) breaks(rule string) {
	p.update(func() {
		if p.broken == "" {
			p.broken = rule
		}
	})
}

// drawTrouble chooses the trouble of a round. An outage often lasts for several rounds.
func (p *payout) drawTrouble() {
	if p.trouble.Down == "" || p.random.IntN(3) == 0 {
		p.trouble.Down = []string{"provider", "provider", "ledger", "broker", "", "", "", ""}[p.random.IntN(8)]
	}
	p.trouble.Fault = []string{"leaves", "leaves", "dies", "dies", ""}[p.random.IntN(5)]
	p.trouble.Request = 1 + p.random.IntN(p.kind.usualRequests())
	p.trouble.Arrives = p.random.IntN(3) > 0
	p.faults.Store(0)
	p.notef("trouble: %+v", p.trouble)
}

// payOut is the function of docs/how-to/build-a-saga.md. It returns the ID of the payout.
func (b *bank) payOut(ctx context.Context, id string) (_ string, err error) {
	p := b.payouts[id]
	defer func() {
		p.notef("  a run has returned %v", err)
		if err == nil || errors.Is(err, errDeclined) || errors.Is(err, errNoFunds) {
			p.update(func() { p.ended = true })
		}
	}()

	if err := b.book(ctx, p, "reserve"); err != nil {
		return "", err
	}
	_, err = idem.Step(ctx, "pay", p.pay)
	if errors.Is(err, errDeclined) {
		if err := b.book(ctx, p, "release"); err != nil {
			return "", err
		}
	}
	if err != nil {
		return "", err
	}
	return id, b.book(ctx, p, "book")
}

// book is a step that writes an entry into the ledger.
func (b *bank) book(ctx context.Context, p *payout, entry string) error {
	caller := callerIn(ctx)
	wasDead := caller.isDead()
	_, err := idem.StepOn(ctx, b.ledger, entry, func(ctx context.Context) (bool, error) {
		if p.lacksFunds {
			return false, errNoFunds
		}
		if err := b.write(ctx, p, entry); err != nil || entry != "book" {
			return true, err
		}
		return true, b.announce(ctx, p.id)
	})

	var problem *idem.Error
	unknown := errors.As(err, &problem) && errors.Is(problem.Reason, idem.ErrOutcomeUnknown)
	var since time.Duration
	var inDoubt bool
	p.update(func() {
		since, inDoubt = p.doubts[entry]
		if !inDoubt && (unknown && !problem.Final || caller.isDead() && !wasDead) {
			p.doubts[entry] = b.now
		}
		p.refused = p.refused || unknown && problem.Final
	})
	if unknown && problem.Final && (!inDoubt || b.now-since < shortestBooking) {
		p.breaks("a step was refused, although no booking of it can have expired")
	}
	return err
}

func (b *bank) write(ctx context.Context, p *payout, entry string) error {
	tx, _ := idemsql.Tx(ctx)
	_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (payout, entry) VALUES ('%s', '%s')", b.table, p.id, entry))
	return err
}

// pay is the provider, which recognises a repeated key.
func (p *payout) pay(ctx context.Context) (bool, error) {
	switch {
	case callerIn(ctx).isDead(), p.trouble.Down == "provider" && !p.trouble.Arrives:
		return false, errTimeout
	case !p.declined:
		run, _ := idem.FromContext(ctx)
		p.update(func() { p.payments[run.StepKey("provider")] = true })
	}

	switch {
	case p.trouble.Down == "provider":
		return false, errTimeout
	case p.declined:
		return false, errDeclined
	}
	return true, nil
}

// send is the broker.
func (b *bank) send(ctx context.Context, id string) error {
	p := b.payouts[id]
	if callerIn(ctx).isDead() || p.trouble.Down == "broker" {
		return errTimeout
	}
	p.update(func() { p.events++ })
	if p.rejected {
		return idem.Permanent(errRefused)
	}
	return nil
}

// call is what the client does. It does not repeat a payout that has ended, because that outcome
// may have expired.
func (b *bank) call(ctx context.Context, p *payout) {
	if p.ended || p.accepted {
		return
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	ctx = withCaller(ctx, p, leave)

	got := p.id
	var err error
	switch p.kind {
	case withdrawn:
		b.withdraw(ctx, p)
		return
	case billed, billedResumably, billedLater:
		b.sendBill(ctx, p)
		return
	case scheduled:
		err = b.schedule(ctx, p.id)
		p.update(func() { p.accepted = err == nil && !callerIn(ctx).isDead() })
	case nested:
		got, err = idem.Execute(ctx, fmt.Sprint(p.id, " at ", b.now), func(ctx context.Context) (string, error) {
			payOut := func(ctx context.Context) (string, error) { return b.payOut(ctx, p.id) }
			return idem.Execute(ctx, p.order, payOut, idem.On(b.operations[nested]), idem.WithOuterScope())
		}, idem.On(b.requests), idem.WithScope(p.tenant[0]), idem.WithScope(p.tenant[1]), idem.WithScope(p.tenant[2]))
	case reordered:
		err = b.reorder(ctx, p)
	default:
		got, err = b.wrapped[p.kind](ctx, p.id)
	}

	p.notef("a call has returned %v", err)
	if err != nil && p.kind == reordered && p.trouble == (payoutTrouble{}) {
		p.breaks("an order has failed without trouble")
	}
	if err == nil && got != p.id {
		p.breaks("a caller got the result of another tenant")
	}
}

// reorder places an order with a step of StepOn. Its key may have been forgotten, or have expired.
func (b *bank) reorder(ctx context.Context, p *payout) error {
	op := b.operations[reordered]
	if p.random.IntN(2) == 0 {
		p.notef("forgetting has returned %v", op.Forget(ctx, p.key()))
	}
	return idem.Do(ctx, p.key(), func(ctx context.Context) error {
		if err := b.write(ctx, p, "order"); err != nil {
			return err
		}
		_, err := idem.StepOn(ctx, b.ledger, "line", func(ctx context.Context) (bool, error) { return true, b.write(ctx, p, "line") })
		return err
	}, idem.On(op))
}

// operate does what the guides tell an operator: a payout whose outcome is unknown may run again,
// because its steps are safe to repeat.
func (b *bank) operate(ctx context.Context, p *payout) {
	if p.kind.isBill() {
		b.settleBill(ctx, p)
		return
	}
	if p.kind == reordered || p.kind == withdrawn || p.ended || p.refused {
		return
	}
	key, scopes := p.key(), []idem.KeyOption{idem.WithScope("pay out")}
	if p.kind == nested {
		key, scopes = p.order, []idem.KeyOption{idem.WithScope(p.tenant[0]), idem.WithScope(p.tenant[1]), idem.WithScope(p.tenant[2])}
	}

	op := b.operations[p.kind]
	if record, _, _ := op.Inspect(ctx, key, scopes...); record.State == driver.StateUncertain {
		p.notef("resolving as not run has returned %v", op.Resolve(ctx, key, idem.NotRun(), scopes...))
	}
}

// check returns the rules that the payout has broken. entries counts its entries in the ledger.
func (p *payout) check(entries map[string]int) (broken []string) {
	rules := p.payoutRules(entries)
	switch {
	case p.kind == withdrawn:
		rules = p.withdrawalRules(entries)
	case p.kind.isBill():
		rules = p.billRules()
	}
	rules[p.broken] = p.broken != ""

	for rule, isBroken := range rules {
		if isBroken {
			broken = append(broken, rule)
		}
	}
	return broken
}

// payoutRules reports, for each rule, whether the payout broke it.
func (p *payout) payoutRules(entries map[string]int) map[string]bool {
	reserved, closed, paid := entries["reserve"], entries["book"]+entries["release"], len(p.payments)
	return map[string]bool{
		"a step was booked twice":                      reserved > 1 || closed > 1,
		"the provider has paid twice":                  paid > 1,
		"a reservation is neither booked nor released": reserved > closed && !p.refused,
		"a payment is not booked":                      paid > entries["book"] && !p.refused,
		"a booking lacks its payment or reservation":   entries["book"] > paid || closed > reserved,
		"an accepted call of Later has not ended":      p.accepted && !p.ended && !p.refused,
		"a booking was not announced":                  entries["book"] > 0 && p.events == 0,
		"an event was sent without its booking":        entries["book"] == 0 && p.events > 0,
		"an order lacks the line of its step":          entries["order"] != entries["line"],
	}
}
