package main

// This file serves the tests of the example itself, so leave it out of your copy.

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const day = 24 * time.Hour

// jobInterval is how often a replica looks for jobs, because Resume would poll every second for
// weeks. The shorter interval is a job's longest backoff.
var jobInterval = time.Duration(testenv.Size(180, 10)) * time.Minute

var errCrashed = errors.New("the process crashed")

// world holds what outlives a process.
type world struct {
	t         *testing.T
	bank      bank
	store     overloadedStore
	saves     sync.Map // a savedOrder for each order's ID
	replica   *replica
	savesFail atomic.Bool
	log       testenv.Log // only warnings and errors
	told      []status
}

type savedOrder struct {
	Order
	result status
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, store: overloadedStore{Driver: stores.Memory(t)}}
	w.replica = w.start()
	return w
}

// saved returns what the shop saved for an order.
func (w *world) saved(id string) savedOrder {
	if saved, found := w.saves.Load(id); found {
		return saved.(savedOrder)
	}
	return savedOrder{result: pending}
}

// problemsDuring waits for d, and returns the warnings and errors that were logged meanwhile.
func (w *world) problemsDuring(d time.Duration) []string {
	before := len(w.log.Lines())
	time.Sleep(d)
	return w.log.Lines()[before:]
}

// overloadedStore refuses every claim while its flag is set.
type overloadedStore struct {
	driver.Driver
	refuses atomic.Bool
}

func (s *overloadedStore) Unwrap() driver.Driver { return s.Driver }

func (s *overloadedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if s.refuses.Load() {
		return driver.ClaimResult{}, idem.ErrOverloaded
	}
	return s.Driver.Claim(ctx, p)
}

// replica is one process that runs the example. After a crash, its goroutines can't write to the
// store, the provider, the shop's database, or the log.
type replica struct {
	world    *world
	payments *idem.Operation
	pay      PayFunc
	stopJobs context.CancelFunc
	crashed  atomic.Bool
}

func (w *world) start() *replica {
	w.t.Helper()
	r := w.newReplica(paymentOptions)
	var err error
	r.pay, err = newPay(r.payments, r.charge, r.save)
	testenv.Must(w.t, err)

	ctx, stop := context.WithCancel(w.t.Context())
	r.stopJobs = stop
	go func() {
		for ctx.Err() == nil {
			_ = r.payments.ResumeOnce(ctx)
			select {
			case <-ctx.Done():
			case <-time.After(jobInterval):
			}
		}
	}()
	synctest.Wait()
	return r
}

// startWithoutJob starts a process that calls chargeOrder directly, with the README's 30-day
// retention. Shops that add the job to such a service still have its records.
func (w *world) startWithoutJob() *replica {
	w.t.Helper()
	r := w.newReplica(append(slices.Clip(paymentOptions), idem.WithRetention(30*day)))
	r.stopJobs = func() {}
	r.pay = func(ctx context.Context, order Order) (Receipt, error) {
		return chargeOrder(ctx, r.payments, r.charge, order)
	}
	return r
}

func (w *world) newReplica(options []idem.OperationOption) *replica {
	w.t.Helper()
	r := &replica{world: w}
	store := faults.Inject(&w.store, func(faults.Call) faults.CallFault { return faults.CallFault{Before: r.crashed.Load()} })
	logger := slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r.payments = stores.Operation(w.t, "payments", store, idem.AtLeastOnce, append(slices.Clip(options), idem.WithLogger(logger))...)
	return r
}

func (r *replica) crash() {
	r.crashed.Store(true)
	r.stopJobs()
}

// click returns what the customer is told.
func (r *replica) click(ctx context.Context, order Order) status {
	_, err := r.pay(ctx, order)
	if r.crashed.Load() {
		return pending
	}
	return statusAfter(err)
}

func (r *replica) charge(ctx context.Context, key string, cents int) (Receipt, error) {
	if r.crashed.Load() {
		return Receipt{}, errCrashed
	}
	return r.world.bank.charge(ctx, key, cents)
}

func (r *replica) save(_ context.Context, order Order, result status, _ Receipt) error {
	if r.crashed.Load() {
		return errCrashed
	}
	if r.world.savesFail.Load() {
		return errors.New("the shop's database is down")
	}
	r.world.saves.Store(order.ID, savedOrder{order, result})
	return nil
}

// Write receives the replica's log.
func (r *replica) Write(line []byte) (int, error) {
	if r.crashed.Load() {
		return len(line), nil
	}
	return r.world.log.Write(line)
}
