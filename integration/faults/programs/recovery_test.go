package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	day        = 24 * time.Hour
	rounds     = 5
	cohortSize = 250 // how many payments share a store, and so its clock
)

// setups are the operations of payments. A resumable one can compare inputs instead of
// fingerprints.
var setups = [...]struct {
	guarantee                    idem.Guarantee
	resumable, reconciles, holds bool
	lacksFingerprint, isJob      bool
	untilDone                    bool
}{
	{guarantee: idem.AtLeastOnce},
	{guarantee: idem.AtMostOnce},
	{guarantee: idem.AtMostOnce, reconciles: true},
	{guarantee: idem.AtLeastOnce, resumable: true, lacksFingerprint: true},
	{guarantee: idem.AtMostOnce, resumable: true, reconciles: true, lacksFingerprint: true},
	{guarantee: idem.AtLeastOnce, resumable: true, reconciles: true, holds: true, lacksFingerprint: true},
	{guarantee: idem.AtLeastOnce, resumable: true},
	{guarantee: idem.AtMostOnce, resumable: true, reconciles: true},
	{guarantee: idem.AtLeastOnce, resumable: true, isJob: true},
	{guarantee: idem.AtLeastOnce, resumable: true, untilDone: true},
}

var payScope = idem.WithScope("pay")

func TestRecoveryPrograms(t *testing.T) {
	t.Parallel()
	allstores.Each(t, slices.Concat(allstores.All, mongotest.Servers, slices.Collect(maps.Keys(backends))), func(t *testing.T, name testenv.Name) {
		t.Helper()
		if name != stores.InMemory {
			awaitTurn(t)
		}
		seed := cmp.Or(*seedFlag, 1)
		count := paymentCount()
		size := min(cohortSize, (count+1)/2) // two seeds at least
		for left := count; left > 0 && !t.Failed(); left -= size {
			play := func(t *testing.T) {
				t.Helper()
				newCohort(t, name, seed, min(left, size)).play(seed)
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

// paymentCount returns how many random payments or payouts to run on a store.
func paymentCount() int { return cmp.Or(*countFlag, testenv.Size(240, 2_000)) }

func TestRecoveryLosesNoPaymentWhenRepliesAreLate(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			c := newCohort(t, stores.InMemory, seed, cohortSize)
			c.postponeReplyDelay = 3 * time.Second // longer than Resume's pause between two polls
			c.play(seed)
		})
	}
}

// Random payments seldom get here, because Resume gives up on most of them after a day.
func TestResumeContinuesAfterAnUndeclaredFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCohort(t, stores.InMemory, 1, len(setups))
		maps.DeleteFunc(c.payments, func(_ string, p *payment) bool {
			setup := setups[p.setup]
			return !setup.resumable || setup.isJob || setup.holds || setup.guarantee != idem.AtLeastOnce
		})

		c.pass(0)
		c.each(func(p *payment, s *service) {
			p.after = 1
			for _, trouble := range []verb{timeout, fail} {
				p.trouble = trouble
				p.call(t.Context(), s, 500)
			}
			p.trouble = ""
		})
		c.pass(2 * time.Hour)
		c.resume()

		for _, p := range c.payments {
			if charges, orders := p.effects[0], p.effects[1]; len(orders) != 1 || len(charges) != 1 || p.broken != "" {
				t.Errorf("got %d charges, %d orders, and the broken rule %q; want one of each\n%v", len(charges), len(orders), p.broken, p)
			}
		}
	})
}

// cohort is a group of payments that go through the same rounds. Between two rounds, minutes or
// days pass, and a deployment changes the fingerprint.
type cohort struct {
	t        *testing.T
	jump     jumpFunc
	store    driver.Driver // from the last jump
	payments map[string]*payment
	services [len(setups)]*service

	postponeReplyDelay time.Duration
	listsFields        bool // the current deployment fingerprints only the amount, rather than the whole order
}

// service is an operation with its wrapped function.
type service struct {
	*idem.Operation

	pay     func(context.Context, order) (int, error)
	enqueue func(context.Context, order) error // replaces pay for a job
}

func newCohort(t *testing.T, name testenv.Name, seed uint64, size int) *cohort {
	t.Helper()
	c := &cohort{t: t, jump: newJumpingStore(t, name), payments: map[string]*payment{}}
	for i := range size {
		p := &payment{id: fmt.Sprint("order-", i), setup: i % len(setups), random: rand.New(rand.NewPCG(seed, uint64(i)+1))}
		c.payments[p.id] = p
	}
	return c
}

func (c *cohort) play(seed uint64) {
	ctx := c.t.Context()
	random := rand.New(rand.NewPCG(seed, 0))
	pauses := [rounds]time.Duration{20 * time.Minute, 2 * time.Hour, 2 * time.Hour, 23 * time.Hour, 3 * day}

	c.pass(0)
	for round, pause := range random.Perm(rounds) {
		c.each(func(p *payment, s *service) { p.playRound(ctx, s, round == 0) })
		c.listsFields = !c.listsFields
		c.deploy()
		c.each(func(p *payment, s *service) { p.retryAfterLeaving(ctx, s) })
		c.pass(pauses[pause])
		if random.IntN(3) == 0 {
			c.resume()
			c.pass(20 * time.Minute) // revoking a claim would otherwise wait for the lease of a dead run
		}
	}

	// The trouble ends, and an operator acts on the alerts.
	c.each(func(p *payment, _ *service) { p.trouble = "" })
	c.pass(2 * time.Hour)
	c.resume()
	c.each(func(p *payment, s *service) {
		if p.givenUp {
			p.resolveAsNotRun(ctx, s)
		}
	})
	c.resume()

	var reported sync.Map
	c.each(func(p *payment, s *service) {
		for _, rule := range p.check(ctx, s) {
			if _, again := reported.LoadOrStore(rule, true); !again {
				c.t.Errorf("%s\nseed %d, %v", rule, seed, p)
			}
		}
	})
}

// each calls f for all payments, and waits for what continues in the background.
func (c *cohort) each(f func(*payment, *service)) {
	var all sync.WaitGroup
	for i, s := range c.services {
		all.Go(func() {
			for _, p := range c.payments {
				if p.setup == i {
					f(p, s)
				}
			}
			_ = s.Drain(c.t.Context()) // a fault can make idem give up on an outcome
		})
	}
	all.Wait()
}

// pass lets time pass, purges the store, and starts new processes.
func (c *cohort) pass(d time.Duration) {
	c.store = c.jump(d)
	if purger, ok := driver.As[driver.Purger](c.store); ok {
		_, err := purger.Purge(c.t.Context(), driver.PurgeParams{Limit: 10 * cohortSize})
		testenv.Must(c.t, err)
	}
	c.deploy()
	c.each(func(p *payment, _ *service) { p.notef("%v pass", d) })
}

// deploy starts new processes with the current fingerprint.
func (c *cohort) deploy() {
	for i := range setups {
		c.services[i] = c.newService(i, &unreliable{c.store, c.payments, c.postponeReplyDelay})
	}
}

func (c *cohort) newService(i int, store driver.Driver) *service {
	setup := setups[i]
	opts := []idem.OperationOption{
		idem.WithLeaseTTL(10 * time.Minute), idem.WithMaxLease(10 * time.Minute), idem.WithRetention(30 * day),
		idem.ReplayableSentinel("refused", errRefused), idem.WithFirstFormat(i%2 == 0),
		idem.WithResumeValues(saveTenant, restoreTenant),
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			switch p := c.payments[n.Info.Key]; {
			case n.Kind == idem.NoticeNotResumed:
				p.notef("Resume gives up: %v", n.Err)
				p.givenUp = true
			case n.Kind == idem.NoticeOutcomeUnknown && setup.untilDone: // only its implied window makes it unknown
				p.notef("the window has ended: %v", n.Err)
				p.givenUp = true
			}
		}}),
	}
	opts = append(opts, requiredOptions(setup.guarantee)...)
	if setup.reconciles {
		opts = append(opts, idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil }))
	}
	if setup.holds {
		opts = append(opts, idem.WithFailurePolicy(idem.PolicyHold))
	}
	op := stores.Operation(c.t, idem.Alias(fmt.Sprint("payments-", i)), store, setup.guarantee, opts...)

	var protection []idem.WrapOption
	if !setup.lacksFingerprint {
		protection = c.fingerprintOptions()
	}
	key := idem.KeyOf(func(o order) string { return o.ID })
	run := func(ctx context.Context, o order) (int, error) { return c.payments[o.ID].run(ctx, o) }
	if setup.isJob {
		handle := func(ctx context.Context, o order) error { return testenv.ErrorOf(run(ctx, o)) }
		enqueue, err := idem.Later(op, "pay", key, handle, append(protection, idem.WithoutFingerprint())...)
		testenv.Must(c.t, err)
		return &service{Operation: op, enqueue: enqueue}
	}

	switch {
	case setup.untilDone:
		protection = append(protection, idem.UntilDone())
	case setup.resumable:
		protection = append(protection, idem.Resumable())
	}
	pay, err := idem.Wrap(op, "pay", key, run, append(protection, idem.WithoutFingerprint())...)
	testenv.Must(c.t, err)
	return &service{Operation: op, pay: pay}
}

// fingerprintOptions returns the current deployment's fingerprint, with the previous deployment's
// as the former one.
func (c *cohort) fingerprintOptions() []idem.WrapOption {
	var fields, formerFields []string
	if c.listsFields {
		fields = []string{"Cents"}
	} else {
		formerFields = []string{"Cents"}
	}

	return []idem.WrapOption{
		idem.WithInputFingerprint(fields...),
		idem.WithFormerInputFingerprint(func(o order) idem.ExecuteOption { return idem.WithFingerprint(o, formerFields...) }),
	}
}

func saveTenant(ctx context.Context) map[string]string {
	return map[string]string{"tenant": ctx.Value(tenantKey{}).(string)}
}

func restoreTenant(ctx context.Context, values map[string]string) (context.Context, error) {
	return context.WithValue(ctx, tenantKey{}, values["tenant"]), nil
}

// resume resumes calls until none is due.
//
// It doesn't use Resume, because there's no telling when to stop that. A key leaves the list of due
// keys before its function starts, and if Resume stops in between, the key has to wait for a lease.
func (c *cohort) resume() {
	const maxStalls = 5
	for stalls := 0; ; {
		anyWasDue, err := c.resumeOnce()
		if errors.Is(err, context.DeadlineExceeded) && stalls < maxStalls {
			stalls++
			c.t.Logf("inconclusive because of a stall: ResumeOnce runs again after %v", err)
			c.pass(20 * time.Minute) // the request that timed out may have postponed a key
			continue
		}
		testenv.Must(c.t, err)
		if !anyWasDue {
			return
		}
	}
}

// resumeOnce calls ResumeOnce in all resumable services at the same time.
func (c *cohort) resumeOnce() (anyWasDue bool, err error) {
	var anyDue atomic.Bool
	ctx := context.WithValue(c.t.Context(), anyDueKey{}, &anyDue)

	var all sync.WaitGroup
	errs := make([]error, len(c.services))
	for i, s := range c.services {
		if setups[i].resumable {
			all.Go(func() { errs[i] = s.ResumeOnce(ctx) })
		}
	}
	all.Wait()
	return anyDue.Load(), errors.Join(errs...)
}

type (
	anyDueKey  struct{} // the value is an *atomic.Bool
	leavingKey struct{} // the value is a *leavingClient
)

// leavingClient cancels its call during one of the claims of its key.
type leavingClient struct {
	leave   context.CancelFunc
	claims  int  // counts down to that claim
	arrives bool // the store gets the claim
}

// unreliable is the store as processes that die and clients that leave use it.
type unreliable struct {
	driver.Driver

	payments           map[string]*payment
	postponeReplyDelay time.Duration
}

func (u *unreliable) Unwrap() driver.Driver { return u.Driver }

// Capabilities makes the engine wait for each request, so that none arrives in a later round.
func (u *unreliable) Capabilities() driver.Capabilities {
	caps := u.Driver.Capabilities()
	caps.ObeysContext = true
	return caps
}

func (u *unreliable) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	ctx = context.WithoutCancel(ctx)
	client, ok := ctx.Value(leavingKey{}).(*leavingClient)
	if !ok || u.payments[p.Key.ID] == nil {
		return u.Driver.Claim(ctx, p)
	}
	client.claims--
	if client.claims != 0 {
		return u.Driver.Claim(ctx, p)
	}

	if client.arrives {
		res, _ := u.Driver.Claim(ctx, p)
		if res.Decision == driver.DecisionClaimed && callstate.ParseOwner(p.Owner).IsHold() {
			u.payments[p.Key.ID].loseHold()
		}
	}
	client.leave()
	return driver.ClaimResult{}, context.Canceled
}

func (u *unreliable) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if of := u.payments[p.Key.ID]; of != nil && of.hasDied() {
		return driver.CompleteResult{}, driver.ErrLost
	}
	return u.Driver.Complete(context.WithoutCancel(ctx), p)
}

func (u *unreliable) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if of := u.payments[p.Key.ID]; of != nil && of.hasDied() {
		return driver.ReleaseResult{}, driver.ErrLost
	}
	return u.Driver.Release(context.WithoutCancel(ctx), p)
}

// Unfinished notes whether any key is due.
func (u *unreliable) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	res, err := u.Driver.(driver.Resumer).Unfinished(ctx, p)
	if len(res.Keys) > 0 {
		ctx.Value(anyDueKey{}).(*atomic.Bool).Store(true)
	}
	return res, err
}

func (u *unreliable) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	defer time.Sleep(u.postponeReplyDelay)
	return u.Driver.(driver.Resumer).Postpone(ctx, p)
}
