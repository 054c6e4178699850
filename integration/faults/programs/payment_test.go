package programs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// order is the input of a payment.
type order struct {
	ID    string
	Cents int
}

// payment is a recovery program: one key with two steps, and what clients and operators do with it
// in each round.
type payment struct {
	id     string
	setup  int // an index of setups
	random *rand.Rand

	mu      sync.Mutex
	story   []string
	broken  string // the first rule that was broken
	trouble verb   // how runs end in this round; empty: they succeed
	after   int    // how many steps they finish before that
	dead    bool   // the store gets no end of the current run
	refuses bool   // the first provider refuses the charge in this round
	runs    int
	effects [2][]int // the amounts of the runs of each step

	requested     []int // the amount of each call
	acceptedCents int   // the amount of the first job for which Later returned nil
	hasLeft       bool  // the client canceled its call in this round
	wasPending    bool  // a caller received ErrPending

	lostHolds int  // see loseHold
	givenUp   bool // a notice has said so
	reopened  bool // an operator has removed an outcome, and the input with it
	corrected bool // an operator has recorded correctedResult
}

const correctedResult = -1

var stepNames = [...]string{"charge", "order"}

var (
	errRefused     = errors.New("refused")      // the operations name it
	errAlreadyPaid = errors.New("already paid") // a later run fails because of an earlier one; nobody has classified that
)

// tenantKey is the key of a value in a client's context, which Resume restores.
type tenantKey struct{}

func (p *payment) notef(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.story = append(p.story, fmt.Sprintf(format, args...))
}

func (p *payment) breaks(rule string) {
	if p.broken == "" {
		p.broken = rule
	}
}

func (p *payment) String() string {
	return fmt.Sprintf("%s, %+v:\n  %s", p.id, setups[p.setup], strings.Join(p.story, "\n  "))
}

// run is the function of the payment.
func (p *payment) run(ctx context.Context, o order) (int, error) {
	attempt, _ := idem.FromContext(ctx)
	p.notef("  attempt %d runs with %d cents", attempt.Number(), o.Cents)
	p.mu.Lock()
	p.runs++
	if attempt.Number() > p.runs+p.lostHolds {
		p.breaks("a claim that ran nothing counts as an attempt")
	}
	if ctx.Value(tenantKey{}) != p.id {
		p.breaks("a run lacks the values of its caller")
	}
	p.mu.Unlock()

	for i, name := range stepNames {
		if err := p.meetTrouble(i, attempt); err != nil {
			return 0, err
		}
		err := p.step(ctx, name, i, o.Cents)
		if errors.Is(err, errRefused) {
			err = p.step(ctx, "charge elsewhere", i, o.Cents)
		}
		if err != nil {
			return 0, err
		}
	}
	return o.Cents, p.meetTrouble(len(stepNames), attempt)
}

// step runs a step that has the effect with the given index.
func (p *payment) step(ctx context.Context, name string, effect, cents int) error {
	_, err := idem.Step(ctx, name, func(context.Context) (int, error) {
		if name == stepNames[0] && p.refuses {
			p.notef("    %s is refused", name)
			return 0, errRefused
		}
		p.notef("    %s", name)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.effects[effect] = append(p.effects[effect], cents)
		return cents, nil
	})
	return err
}

func (p *payment) meetTrouble(finished int, run *idem.Attempt) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.trouble == "" || finished != p.after:
		return nil
	case p.trouble == fail && run.Number() > 1:
		return errAlreadyPaid
	case p.trouble == fail:
		return errDeclined
	}
	p.dead = p.trouble == die
	return errTimeout
}

// loseHold notes a window hold whose reply was lost. idem never revokes one, because a released hold
// would allow a run, so its lease expires and it counts as an attempt, like a crash.
func (p *payment) loseHold() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lostHolds++
}

// hasDied reports, once, that the process of the current run has died.
func (p *payment) hasDied() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	dead := p.dead
	p.dead = false
	return dead
}

// playRound draws the trouble of the round, and what somebody does.
func (p *payment) playRound(ctx context.Context, s *service, first bool) {
	p.trouble = []verb{timeout, timeout, timeout, die, die, fail, ""}[p.random.IntN(7)]
	p.after = []int{0, 1, 1, 2}[p.random.IntN(4)]
	p.refuses = p.random.IntN(4) == 0
	p.notef("runs end with %q after %d steps", p.trouble, p.after)

	switch n := p.random.IntN(10); {
	case setups[p.setup].isJob:
		p.playJobRound(ctx, s)
	case first, n < 3:
		p.call(ctx, s, 500)
	case n < 5 && (!p.reopened || !setups[p.setup].lacksFingerprint):
		p.call(ctx, s, 90_000)
	case n < 7:
		p.callAndLeave(ctx, s, 1+p.random.IntN(2))
	case n < 9:
		p.settleSteps(ctx, s)
		p.resolveAsNotRun(ctx, s)
	default:
		p.correct(ctx, s)
	}
}

// callAndLeave cancels a call during its nth claim.
func (p *payment) callAndLeave(ctx context.Context, s *service, n int) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	client := &leavingClient{leave: leave, claims: n, arrives: p.random.IntN(2) == 0}
	p.notef("the next client leaves during claim %d, which arrives: %v", client.claims, client.arrives)
	p.call(context.WithValue(ctx, leavingKey{}, client), s, 500)
	p.hasLeft = ctx.Err() != nil
}

// retryAfterLeaving may repeat a canceled call on the next deployment, while the key is still
// reserved for the old fingerprint.
func (p *payment) retryAfterLeaving(ctx context.Context, s *service) {
	if p.hasLeft && p.random.IntN(2) == 0 {
		p.notef("the client retries on the next deployment")
		p.call(ctx, s, 500)
	}
	p.hasLeft = false
}

func (p *payment) call(ctx context.Context, s *service, cents int) {
	if p.reopened && setups[p.setup].lacksFingerprint && len(p.effects[0]) > 0 {
		cents = p.effects[0][0] // without an input or a fingerprint, idem cannot compare requests
	}
	ctx = context.WithValue(ctx, tenantKey{}, p.id)
	if setups[p.setup].isJob {
		p.enqueue(ctx, s, cents)
		return
	}
	got, err := s.pay(ctx, order{p.id, cents})
	p.notef("a call with %d cents returned %d, %v", cents, got, err)
	p.requested = append(p.requested, cents)
	p.wasPending = p.wasPending || errors.Is(err, idem.ErrPending)
	if errors.Is(err, idem.ErrMismatch) && slices.Min(p.requested) == slices.Max(p.requested) {
		p.breaks("a retry was rejected, although every call had the same amount")
	}
	if errors.As(err, new(*idem.ReplayedError)) && err.Error() == errAlreadyPaid.Error() {
		p.breaks("the failure of a later run was stored, although the program has not declared it")
	}
	if p.corrected && err == nil && got != correctedResult {
		p.breaks("a caller did not get the corrected result")
	}
}

// settleSteps tries to record an outcome for each step. These runs stop only between steps, so each
// one either finished or never began.
func (p *payment) settleSteps(ctx context.Context, s *service) {
	for _, name := range stepNames {
		if err := s.Resolve(ctx, p.id, idem.Succeeded(correctedResult), payScope, idem.AtStep(name)); err == nil {
			p.breaks("an operator settled a step that wasn't interrupted")
		}
	}
}

func (p *payment) resolveAsNotRun(ctx context.Context, s *service) {
	err := s.Resolve(ctx, p.id, idem.NotRun(), payScope)
	p.notef("resolving as not run returned %v", err)
	p.givenUp = p.givenUp && err != nil
}

// correct records a wrong result if it can, and then replaces the outcome.
func (p *payment) correct(ctx context.Context, s *service) {
	_ = s.Resolve(ctx, p.id, idem.Succeeded(0), payScope)
	seen, _, _ := s.Inspect(ctx, p.id, payScope)
	if seen.State != driver.StateCompleted {
		return
	}

	p.corrected = p.random.IntN(2) == 0
	right := idem.Succeeded(correctedResult)
	if !p.corrected {
		right = idem.NotRun()
		p.reopened = true
	}
	err := s.Correct(ctx, p.id, right, payScope, idem.IfUnchanged(seen))
	p.notef("correcting (to a result: %v) returned %v", p.corrected, err)
	if err != nil {
		p.breaks("an outcome could not be corrected")
	}
}

// check returns the rules that the payment has broken.
func (p *payment) check(ctx context.Context, s *service) (broken []string) {
	charges, orders := p.effects[0], p.effects[1]
	record, _, _ := s.Inspect(ctx, p.id, payScope)
	mustEnd := setups[p.setup].resumable && len(charges) > 0 && !p.reopened

	for rule, isBroken := range map[string]bool{
		p.broken: p.broken != "",
		"a step had its effect again, or on another path": len(charges) > 1 || len(orders) > 1,
		"the steps had different inputs":                  len(charges) == 1 && len(orders) == 1 && charges[0] != orders[0],
		"Resume has lost a charged payment":               mustEnd && record.State != driver.StateCompleted,
		"a pending call never ended":                      p.wasPending && !p.reopened && record.State != driver.StateCompleted,
		"an accepted job never ended":                     p.acceptedCents != 0 && record.State != driver.StateCompleted,
		"a job paid an amount that wasn't accepted":       p.acceptedCents != 0 && len(charges) > 0 && charges[0] != p.acceptedCents,
	} {
		if isBroken {
			broken = append(broken, rule)
		}
	}
	return broken
}
