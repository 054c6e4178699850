package tests_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestRerunWindowChargesOnceWhateverFails(t *testing.T) {
	t.Parallel()
	settled := 0
	for seed := range uint64(400) {
		b := billWithFaults(t, seed, idem.WithRerunWindow(rerunWindow))
		if got := b.provider.Charges(); got != 1 {
			t.Errorf("seed %d: got %d charges, want 1", seed, got)
		}
		settled += b.settled
	}
	if settled == 0 {
		t.Error("no operator settled a key, so the window never passed")
	}
}

// This shows that the faults above are harsh enough to need the window.
func TestFaultsChargeTwiceWithoutARerunWindow(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		if billWithFaults(t, seed).provider.Charges() > 1 {
			return
		}
	}
	t.Error("got no second charge, want at least one")
}

// billWithFaults retries one invoice for weeks while processes, the store, and the provider fail.
// Then the faults end, and a client and an operator finish the invoice.
func billWithFaults(t *testing.T, seed uint64, opts ...idem.OperationOption) (b *billing) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b = &billing{
			t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), opts: opts, store: stores.Memory(t),
			resumable: seed&1 != 0, reconciles: seed&2 != 0,
		}
		for range 12 {
			b.retryWithFaults()
			if b.random.IntN(3) == 0 {
				b.settleUnknownOutcomes()
			}
			longest := pick(b.random, time.Second, time.Minute, rerunWindow, 5*day)
			time.Sleep(time.Duration(b.random.Int64N(int64(longest))))
		}
		b.finish()
	})
	return b
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// billing is the state that outlives the processes that collect one invoice.
type billing struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand
	opts   []idem.OperationOption

	store                 *idemmemory.Store
	provider              forgetful.Provider
	resumable, reconciles bool
	settled               int // how often an operator recorded an outcome
}

// retryWithFaults has one or two new processes call the function or Resume at the same time.
func (b *billing) retryWithFaults() {
	var processes sync.WaitGroup
	for range pick(b.random, 1, 1, 2) {
		ctx, cancel := context.WithCancel(b.t.Context())
		store := &faultyStore{
			Store: b.store, cancelCall: cancel, faultyRequest: 1 + b.random.Int64N(10),
			fault: pick(b.random, noFault, crashBeforeRequest, crashAfterRequest, requestFails, replyIsLost, callerLeaves),
		}
		op, collect := b.startProcess(store, chargeFault{
			delay:    pick(b.random, 0, 0, 20*time.Second, 50*time.Minute, 2*time.Hour),
			down:     b.random.IntN(3) != 0,
			timesOut: b.random.IntN(4) != 0,
		})
		resumes := b.resumable && b.random.IntN(3) == 0

		processes.Go(func() {
			defer cancel()
			if resumes {
				_ = op.ResumeOnce(ctx)
			} else {
				_, _ = collect(ctx, "invoice-7")
			}
			_ = op.Drain(b.t.Context()) // its context is never done
		})
	}
	processes.Wait()
}

func (b *billing) startProcess(store *faultyStore, fault chargeFault) (*idem.Operation, func(context.Context, string) (bool, error)) {
	opts := append([]idem.OperationOption{idem.WithRetention(365 * day), idem.WithLeaseTTL(10 * time.Minute)}, b.opts...)
	if b.reconciles {
		lookUp := func(context.Context, string) (idem.Outcome, error) {
			if fault.down {
				return idem.Outcome{}, errProviderIsDown
			}
			return b.outcomeAtProvider(), nil
		}
		opts = append(opts, idem.WithReconcile(lookUp), idem.WithReconcileAfter(time.Minute))
	}
	op := stores.Operation(b.t, "invoices", store, idem.AtLeastOnce, opts...)

	charge := func(ctx context.Context) (bool, error) {
		select {
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-time.After(fault.delay):
		}
		if fault.down || store.crashed.Load() {
			return false, errProviderIsDown
		}
		attempt, _ := idem.FromContext(ctx)
		_, _ = b.provider.Charge(attempt.StepKey("charge")) // the fault decides whether the reply is lost
		if fault.timesOut {
			return false, context.DeadlineExceeded
		}
		return true, nil
	}

	collect := func(ctx context.Context, _ string) (bool, error) { return charge(ctx) }
	var wrapOpts []idem.WrapOption
	if b.resumable {
		collect = afterFirstStep(charge)
		wrapOpts = append(wrapOpts, idem.Resumable())
	}
	wrapped, err := idem.Wrap(op, "collect", keyIsInput, collect, wrapOpts...)
	testenv.Must(b.t, err)
	return op, wrapped
}

func (b *billing) outcomeAtProvider() idem.Outcome {
	if b.provider.Charges() == 0 {
		return idem.NotRun()
	}
	return idem.Succeeded(true)
}

// settleUnknownOutcomes does what the runbook asks of an operator, and reports whether the invoice
// was listed.
func (b *billing) settleUnknownOutcomes() (listed bool) {
	op, _ := b.startProcess(&faultyStore{Store: b.store}, chargeFault{})
	for unknown, err := range op.Unknown(b.t.Context()) {
		testenv.Must(b.t, err)
		testenv.Must(b.t, testenv.ErrorOf(unknown.Resolve(b.t.Context(), b.outcomeAtProvider())))
		b.settled++
		listed = true
	}
	return listed
}

// finish retries the invoice without faults. Each retry must succeed or leave the invoice listed,
// and an operator must not have to settle it more than twice.
func (b *billing) finish() {
	_, collect := b.startProcess(&faultyStore{Store: b.store}, chargeFault{})
	time.Sleep(time.Hour) // crashed processes' leases expire
	var err error
	for range 3 {
		if _, err = collect(b.t.Context(), "invoice-7"); err == nil {
			return
		}
		if !errors.Is(err, idem.ErrOutcomeUnknown) || !b.settleUnknownOutcomes() {
			b.t.Errorf("seed %d: got %v, want a success or a listed unknown outcome", b.seed, err)
			return
		}
	}
	b.t.Errorf("seed %d: got %v after an operator settled the key twice, want a success", b.seed, err)
}

var errProviderIsDown = errors.New("the provider is down")

// chargeFault describes how one process's requests to the provider go wrong.
type chargeFault struct {
	delay    time.Duration // how long the function works before it sends the charge
	down     bool          // the provider receives nothing
	timesOut bool          // the provider charges, but its reply is lost
}

type storeFault int

const (
	noFault storeFault = iota
	crashBeforeRequest
	crashAfterRequest
	requestFails
	replyIsLost
	callerLeaves
)

// faultyStore is one process's connection to a store. A fault strikes one of its requests.
type faultyStore struct {
	*idemmemory.Store

	fault         storeFault
	faultyRequest int64 // counts from 1
	cancelCall    context.CancelFunc

	requests atomic.Int64
	crashed  atomic.Bool
}

func (s *faultyStore) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.Ephemeral = false // the records outlive a crash, so leases have to expire
	return caps
}

func (s *faultyStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return sendWithFault(ctx, s, s.Store.Inspect, p)
}

func (s *faultyStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return sendWithFault(ctx, s, s.Store.Claim, p)
}

func (s *faultyStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return sendWithFault(ctx, s, s.Store.Complete, p)
}

func (s *faultyStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return sendWithFault(ctx, s, s.Store.Release, p)
}

func (s *faultyStore) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return sendWithFault(ctx, s, s.Store.Renew, p)
}

func (s *faultyStore) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	return sendWithFault(ctx, s, s.Store.Resolve, p)
}

func sendWithFault[P, R any](ctx context.Context, s *faultyStore, send func(context.Context, P) (R, error), p P) (none R, _ error) {
	if s.crashed.Load() {
		return none, driver.ErrInvalid // the engine doesn't retry this error, so the process's goroutines end
	}
	if s.requests.Add(1) != s.faultyRequest {
		return send(ctx, p)
	}

	if s.fault == callerLeaves {
		s.cancelCall()
	}
	if s.fault == noFault || s.fault == callerLeaves {
		return send(ctx, p)
	}
	if s.fault == crashAfterRequest || s.fault == replyIsLost {
		_, _ = send(ctx, p)
	}
	s.crashed.Store(s.fault == crashBeforeRequest || s.fault == crashAfterRequest)
	return none, spy.ErrCut
}
