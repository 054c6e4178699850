package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

const (
	workers       = 16
	keysAnEpoch   = 100 // for each guarantee
	callsAnEpoch  = 60  // for each worker
	leaseTTL      = 2 * time.Second
	retention     = 10 * time.Minute // far longer than an epoch
	maxWait       = 3 * time.Second
	auditDeadline = time.Minute
)

// soak is the test of one store.
type soak struct {
	*backend
	*ledger

	seed    uint64
	sides   []map[idem.Guarantee]*idem.Operation // one for each handle
	auditor map[idem.Guarantee]*idem.Operation
	faults  injected
	answers answers
	runs    atomic.Int64
	again   atomic.Int64 // runs of a key that had run before
	audited atomic.Int64
	epoch   int
}

// answers counts how calls end.
type answers struct {
	calls, fresh, replayed, failed, inProgress, unknown, store, cancelled, panicked atomic.Int64
}

func newSoak(b *backend, seed uint64) (*soak, error) {
	s := &soak{backend: b, ledger: newLedger(), seed: seed}
	for i, d := range b.handles {
		plan := faults.Seeded(seed+uint64(i), share, ways...)
		side, err := operations(faults.Inject(d, s.faults.counting(i, plan)))
		if err != nil {
			return nil, err
		}
		s.sides = append(s.sides, side)
	}
	var err error
	s.auditor, err = operations(b.clean)
	return s, err
}

// operations returns an operation for each guarantee that the driver supports.
func operations(d driver.Driver) (map[idem.Guarantee]*idem.Operation, error) {
	all := make(map[idem.Guarantee]*idem.Operation)
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		if !d.Capabilities().Guarantees.Has(g) {
			continue
		}
		opts := []idem.OperationOption{idem.WithRetention(retention), idem.WithLogger(slog.New(slog.DiscardHandler))}
		if g != idem.ExactlyOnce {
			opts = append(opts, idem.WithLeaseTTL(leaseTTL))
		}
		op, err := idem.New(idem.Alias(g.String()), d, g, opts...)
		if err != nil {
			return nil, err
		}
		all[g] = op
	}
	return all, nil
}

// work runs epochs until the context ends. In each epoch, workers make many calls for a few keys,
// and then all keys are audited.
func (s *soak) work(ctx context.Context) {
	for ctx.Err() == nil {
		s.epoch++
		since, before := s.violations(), s.servers()
		var wg sync.WaitGroup
		for w := range workers {
			rng := newRand(s.seed, uint64(s.epoch*workers+w)) //nolint:gosec // a number of a worker
			wg.Go(func() {
				for range callsAnEpoch {
					if ctx.Err() == nil {
						s.call(rng)
					}
				}
			})
		}
		wg.Wait()
		s.audit()
		if s.servers() != before {
			s.excuse(since)
		}
		s.forget()
	}
}

// drain waits for the requests that the operations still retry in the background. On a closed
// client, they would go on for an hour.
func (s *soak) drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), auditDeadline)
	defer cancel()
	var errs []error
	for _, side := range append([]map[idem.Guarantee]*idem.Operation{s.auditor}, s.sides...) {
		for _, op := range side {
			errs = append(errs, op.Drain(ctx))
		}
	}
	return errors.Join(errs...)
}

// servers returns the masters of the store, or "" if it has no failover. After a failover,
// acknowledged records may be lost.
func (s *soak) servers() string {
	if s.masters == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), auditDeadline)
	defer cancel()
	return s.masters(ctx)
}

func (s *soak) prefix() string { return fmt.Sprintf("epoch %d, ", s.epoch) }

// call makes one call. What its function does is chosen at random in advance.
func (s *soak) call(rng *rand.Rand) {
	side := s.sides[rng.IntN(len(s.sides))]
	g := idem.Guarantee(1 + rng.IntN(len(side))) //nolint:gosec // 1 to 3
	key := fmt.Sprintf("%s%v %d", s.prefix(), g, rng.IntN(keysAnEpoch))
	plan := s.draw(rng, g)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if plan.cancelAfter > 0 {
		ctx, cancel = context.WithTimeout(ctx, plan.cancelAfter)
		defer cancel()
	}
	s.answers.calls.Add(1)
	defer func() {
		if v := recover(); v != nil {
			s.answers.panicked.Add(1)
			if v != panicked {
				s.violationf("%s: panic: %v", key, v)
			}
		}
	}()
	res, err := idem.ExecuteResult(ctx, key, func(ctx context.Context) (string, error) { return s.run(ctx, key, g, plan) },
		idem.On(side[g]), idem.WithWait(plan.wait), idem.WithFingerprint("the request of "+key))
	s.judge(key, g, res, err)
	time.Sleep(plan.think)
}

// plan says what one call does.
type plan struct {
	wait, cancelAfter, length, think time.Duration
	end                              end
}

// end says how a function ends.
type end int

const (
	succeeds end = iota
	refuses      // it returns a refusal
	givesUp      // it returns a setback
	panics
)

// panicked is the value with which functions panic.
const panicked = "a bug"

// refusal is a permanent failure.
type refusal struct{ run string }

func (e *refusal) Error() string { return e.run }

// setback is a transient failure.
type setback struct{}

func (*setback) Error() string   { return "transient failure" }
func (*setback) Retryable() bool { return true }

func (s *soak) draw(rng *rand.Rand, g idem.Guarantee) (p plan) {
	p.think = between(rng, 0, 4*time.Millisecond)
	p.length = between(rng, 0, 5*time.Millisecond)
	if rng.IntN(4) == 0 {
		p.wait = between(rng, time.Millisecond, maxWait)
	}
	switch n := rng.IntN(200); {
	case n < 10:
		p.end = refuses
	case n < 30:
		p.end = givesUp
	case n < 35:
		p.end = panics
	case n < 50:
		p.cancelAfter = between(rng, time.Millisecond, 30*time.Millisecond)
	case n < 52 && (g != idem.ExactlyOnce || s.name != "SQLite"): // on SQLite, a long transaction would block all other writers
		p.length = between(rng, leaseTTL/2, 2*leaseTTL)
	}
	return p
}

// run is the function of an operation.
func (s *soak) run(ctx context.Context, key string, g idem.Guarantee, p plan) (string, error) {
	a, ok := idem.FromContext(ctx)
	if !ok {
		return "", errors.New("soak: the context does not belong to a run")
	}
	name := fmt.Sprint("run ", s.runs.Add(1))
	if a.Number() > 1 {
		s.again.Add(1)
	}
	run := s.enter(ctx, key, g, a.Fence())
	defer s.leave(run)
	if !wait.Sleep(ctx, p.length) {
		return "", ctx.Err()
	}
	if g == idem.ExactlyOnce {
		if err := s.effectTable.effect(ctx, key); err != nil {
			return "", err
		}
	} else {
		s.effect(run)
	}
	switch p.end {
	case refuses:
		return "", &refusal{name}
	case givesUp:
		return "", &setback{}
	case panics:
		panic(panicked)
	default:
		return name, nil
	}
}
