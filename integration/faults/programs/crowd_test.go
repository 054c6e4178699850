package programs

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
)

// A program has too few threads to fill the gate of WithLoadShedding, so some of its calls meet a
// crowd of other calls that do.

// A crowd is what one call finds at the gate.
type crowd struct {
	kind   crowdKind
	stay   time.Duration // how long a burst or a pause lasts
	waiter waiterKind
}

type crowdKind uint8

const (
	flood      crowdKind = iota // the crowd stays until the call returns
	burst                       // its callers leave
	storePause                  // the store finally answers it, and the slow replies lower the gate's limit
	crowdKinds
)

// waiterKind decides in which of the gate's queues the call may wait.
type waiterKind uint8

const (
	plainCall waiterKind = iota
	callWithDeadline
	consumersMessage
	waiterKinds
)

// longestWait is the most that the gate lets a call wait.
const longestWait = 10 * shedAfter

// seededCrowds returns a function that draws a crowd for a quarter of its calls. It's safe for
// concurrent use.
func seededCrowds(seed uint64) func() (crowd, bool) {
	var mu sync.Mutex
	random := mathrand.New(mathrand.NewPCG(seed, 4))
	return func() (crowd, bool) {
		mu.Lock()
		defer mu.Unlock()
		c := crowd{
			kind:   crowdKind(random.UintN(uint(crowdKinds))),
			stay:   time.Duration(random.Int64N(int64(longestWait))),
			waiter: waiterKind(random.UintN(uint(waiterKinds))),
		}
		return c, random.IntN(4) == 0
	}
}

// meet fills the operation's gate, and returns the context for the call that finds it full. Call
// leave once that call returns.
func (c crowd) meet(ctx context.Context, op *idem.Operation) (_ context.Context, leave func()) {
	staying, end := context.WithCancel(context.Background())
	waitForCrowd := c.fillGate(staying, op)
	if c.kind != flood {
		time.AfterFunc(c.stay, end)
	}

	cancel := func() {}
	switch c.waiter {
	case callWithDeadline:
		ctx, cancel = context.WithTimeout(ctx, longestWait)
	case consumersMessage:
		ctx = wait.WithPatience(wait.WithAdmissionTimeout(ctx, time.Minute)) // as for a River job
	default:
	}
	return ctx, func() {
		cancel()
		end()
		waitForCrowd()
	}
}

// crowdKey is the key of a context value that marks a call as part of a crowd. The value is a
// crowdMember.
type crowdKey struct{}

type crowdMember struct {
	arrived    func() // reports the call's arrival at the store
	crowdEnded <-chan struct{}
	isAnswered bool
}

// fillGate starts enough calls to fill the operation's gate, and returns once each of them is at
// the store or was refused. They stay until staying is done, but never reach the real store.
func (c crowd) fillGate(staying context.Context, op *idem.Operation) (waitForCrowd func()) {
	callers := staying
	if c.kind == storePause {
		callers = context.WithoutCancel(staying)
	}

	var arriving, calls sync.WaitGroup
	for range overload.RestingLimit {
		arriving.Add(1)
		member := crowdMember{arrived: sync.OnceFunc(arriving.Done), crowdEnded: staying.Done(), isAnswered: c.kind == storePause}
		calls.Go(func() {
			defer member.arrived()
			ctx := context.WithValue(callers, crowdKey{}, member)
			_ = idem.Do(ctx, "crowd "+rand.Text(), func(context.Context) error { return nil }, idem.On(op))
		})
	}
	arriving.Wait()
	return calls.Wait
}

// claim holds the member's request until its crowd ends. No reply lets its function run.
func (m crowdMember) claim() (driver.ClaimResult, error) {
	m.arrived()
	<-m.crowdEnded
	if !m.isAnswered {
		return driver.ClaimResult{}, driver.ErrBusy
	}
	return driver.ClaimResult{Decision: driver.DecisionExpired}, nil
}

// crowdedStore holds the claims of a crowd until it ends, and passes on all other requests.
type crowdedStore struct{ driver.Driver }

func (s crowdedStore) Unwrap() driver.Driver { return s.Driver }

func (s crowdedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if member, inCrowd := ctx.Value(crowdKey{}).(crowdMember); inCrowd {
		return member.claim()
	}
	return s.Driver.Claim(ctx, p)
}

func (s crowdedStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if member, inCrowd := ctx.Value(crowdKey{}).(crowdMember); inCrowd {
		claim, err := member.claim()
		return driver.TransactResult{Claim: claim}, err
	}
	transactor, _ := driver.As[driver.Transactor](s.Driver)
	return transactor.Transact(ctx, p, fn)
}
