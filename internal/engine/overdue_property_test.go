package engine_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

const providerMemory = 24 * time.Hour

// customer is one key's client, and what the provider knows about that key. Each of the client's
// requests reaches a new process, which has its own faults.
type customer struct {
	key      string
	usesStep bool // the function sends a key of its own in a step, instead of a StepKey

	mu          sync.Mutex
	random      *rand.Rand
	history     []string
	charges     int
	chargedAt   time.Time
	mayBeListed bool // a run asked for the provider's key, the store failed, or a retry came after the window
	racedARun   bool // see [chaoticStore.Claim]
}

func (c *customer) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// choose picks one of the options, and notes it in the history.
func (c *customer) choose(what string, options ...string) (chosen string) {
	c.locked(func() {
		chosen = options[c.random.IntN(len(options))]
		c.history = append(c.history, fmt.Sprintf("%s %s: %s", time.Now().Format("Jan 2 15:04:05.000"), what, chosen))
	})
	return chosen
}

func (c *customer) sleepUpTo(limits ...time.Duration) {
	var d time.Duration
	c.locked(func() { d = time.Duration(c.random.Int64N(int64(limits[c.random.IntN(len(limits))]))) })
	time.Sleep(d)
}

// pay is the protected function.
func (c *customer) pay(ctx context.Context) error {
	switch c.choose("the handler", "accepts", "accepts", "accepts", "refuses", "declines") {
	case "refuses":
		return errors.New("too many requests")
	case "declines":
		return errDeclined
	}

	c.locked(func() { c.mayBeListed = true })
	if c.usesStep {
		return step(ctx, "charge", c.callProvider)
	}
	_ = attemptOf(ctx).StepKey("charge")
	return c.callProvider(ctx)
}

func (c *customer) callProvider(ctx context.Context) error {
	fate := c.choose("the provider", "responds", "loses the response", "loses the response", "loses the request", "is unreachable")
	switch fate {
	case "is unreachable":
		_ = attemptOf(ctx).NoEffect()
		return context.DeadlineExceeded
	case "responds", "loses the response":
		c.locked(func() {
			if c.charges == 0 || time.Since(c.chargedAt) > providerMemory {
				c.charges++
				c.chargedAt = time.Now()
			}
		})
	}

	c.sleepUpTo(time.Second, time.Minute)
	if fate == "responds" {
		return nil
	}
	return context.DeadlineExceeded
}

// send makes a few requests, which may overlap or come after the window, and then never returns.
func (c *customer) send(t *testing.T, store *spy.Driver) {
	t.Helper()
	var requests sync.WaitGroup
	defer requests.Wait()
	for {
		process := &chaoticStore{Driver: store, customer: c, isFaulty: c.choose("the network", "works", "is faulty") != "works"}
		policy := idem.PolicyCache
		if c.choose("declines", "are stored", "release the key") != "are stored" {
			policy = idem.PolicyRelease
		}
		op := windowed(t, process, idem.WithFailurePolicy(policy))
		c.locked(func() { c.mayBeListed = c.mayBeListed || time.Since(testEpoch) > 23*time.Hour-time.Second })
		requests.Go(func() { _ = idem.Do(t.Context(), c.key, c.pay, idem.On(op)) })

		if time.Since(testEpoch) > afterWindow || c.choose("the client", "retries", "retries", "leaves") == "leaves" {
			return
		}
		c.sleepUpTo(time.Second, 2*time.Minute, time.Hour, afterWindow)
	}
}

// testEpoch is when a bubble's clock starts.
var testEpoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// chaoticStore is one process's connection to the store. If it's faulty, it loses requests and
// replies, and the process can crash at any request.
type chaoticStore struct {
	*spy.Driver

	customer *customer
	isFaulty bool

	// The customer's mutex guards these.
	crashed bool
	read    driver.Record
}

func sendChaotically[P, R any](ctx context.Context, s *chaoticStore, name string, send func(context.Context, P) (R, error), p P) (none R, _ error) {
	c := s.customer
	var isDead bool
	c.locked(func() { isDead = s.crashed })
	if isDead {
		return none, driver.ErrInvalid // the engine doesn't retry it
	}

	fate := "arrives"
	if s.isFaulty {
		fate = c.choose(name, "arrives", "arrives", "arrives", "is lost", "loses its reply", "precedes a crash")
	}
	c.locked(func() {
		c.mayBeListed = c.mayBeListed || fate != "arrives"
		s.crashed = s.crashed || fate == "precedes a crash"
	})
	c.sleepUpTo(50 * time.Millisecond)
	if fate == "is lost" {
		return none, spy.ErrCut
	}
	res, err := send(ctx, p)
	c.sleepUpTo(50 * time.Millisecond)
	if fate == "loses its reply" {
		return none, spy.ErrCut
	}
	return res, err
}

func (s *chaoticStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	res, err := sendChaotically(ctx, s, "a read", s.Driver.Inspect, p)
	s.customer.locked(func() { s.read = res.Record })
	return res, err
}

// Claim notes the race that WithRerunWindow lists under its rare cases, in which another run
// releases the key between this call's read and its claim.
func (s *chaoticStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return sendChaotically(ctx, s, "a claim", func(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
		before, _ := s.Driver.Inspect(ctx, driver.InspectParams{Key: p.Key})
		s.customer.locked(func() {
			wasReleasedSinceRead := before.Record.State == driver.StateReleased && (s.read.LeaseLeft > 0 || s.read.Fence != before.Record.Fence)
			isOwnKey := p.Key.ID == s.customer.key && p.Guarantee == driver.AtLeastOnce
			s.customer.racedARun = s.customer.racedARun || isOwnKey && wasReleasedSinceRead
		})
		return s.Driver.Claim(ctx, p)
	}, p)
}

func (s *chaoticStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return sendChaotically(ctx, s, "a completion", s.Driver.Complete, p)
}

func (s *chaoticStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return sendChaotically(ctx, s, "a release", s.Driver.Release, p)
}

func (s *chaoticStore) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return sendChaotically(ctx, s, "a renewal", s.Driver.Renew, p)
}

func TestEveryChargeHasAnOutcomeOrIsListedOnceItsWindowEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		customers := make([]*customer, testenv.Size(1000, 20_000))
		var clients sync.WaitGroup
		for seed := range customers {
			c := &customer{key: strconv.Itoa(seed), usesStep: seed%3 == 0, random: rand.New(rand.NewPCG(uint64(seed), 0))}
			customers[seed] = c
			clients.Go(func() { c.send(t, store) })
		}
		clients.Wait()
		time.Sleep(time.Until(testEpoch.Add(orderRetention - 30*time.Minute))) // a window can begin with the last request

		operator := windowed(t, store)
		listed := map[string]bool{}
		for u, err := range operator.Unknown(t.Context()) {
			testenv.Must(t, err)
			listed[u.Key] = true
		}

		abandoned, raced := 0, 0
		for _, c := range customers {
			record, _, err := operator.Inspect(t.Context(), c.key)
			testenv.Must(t, err)
			var problem string
			switch isOpen := c.charges > 0 && !record.Recorded; {
			case c.charges > 1:
				problem = "was charged twice"
			case listed[c.key] && !c.mayBeListed:
				problem = "is listed, although its handler refused every request"
			case isOpen && listed[c.key]:
				abandoned++
			case isOpen && c.racedARun:
				raced++
			case isOpen:
				problem = "was charged, but has no outcome and isn't listed"
			}
			if problem != "" {
				t.Fatalf("the customer with the seed %s %s:\n%s", c.key, problem, strings.Join(c.history, "\n"))
			}
		}

		t.Logf("%d of %d customers' charges are listed, and %d were lost in the known race", abandoned, len(customers), raced)
		if abandoned < len(customers)/10 || raced > abandoned/20 {
			t.Error("want the charges of at least a tenth of the customers to be listed, and the race to be rare")
		}
	})
}
