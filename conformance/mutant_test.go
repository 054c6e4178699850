package conformance

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// fault breaks one rule of a driver. A function field such as claim replaces the driver method of
// the same name. next calls the correct method.
type fault struct {
	name string

	caps     func(c *driver.Capabilities)
	harness  func(h *Harness)
	claim    func(m *mutant, p driver.ClaimParams, next func(driver.ClaimParams) (driver.ClaimResult, error)) (driver.ClaimResult, error)
	complete func(m *mutant, p driver.CompleteParams, next func(driver.CompleteParams) (driver.CompleteResult, error)) (driver.CompleteResult, error)
	release  func(m *mutant, p driver.ReleaseParams, next func(driver.ReleaseParams) (driver.ReleaseResult, error)) (driver.ReleaseResult, error)
	renew    func(m *mutant, p driver.RenewParams, next func(driver.RenewParams) (driver.RenewResult, error)) (driver.RenewResult, error)
	resolve  func(m *mutant, p driver.ResolveParams, next func(driver.ResolveParams) (driver.ResolveResult, error)) (driver.ResolveResult, error)
	inspect  func(m *mutant, p driver.InspectParams, next func(driver.InspectParams) (driver.InspectResult, error)) (driver.InspectResult, error)
	list     func(m *mutant, p driver.ListParams, next func(driver.ListParams) (driver.ListResult, error)) (driver.ListResult, error)
	purge    func(m *mutant, p driver.PurgeParams, next func(driver.PurgeParams) (driver.PurgeResult, error)) (driver.PurgeResult, error)

	unfinished func(m *mutant, p driver.UnfinishedParams, next unfinishedNext) (driver.UnfinishedResult, error)
	steps      func(m *mutant, p driver.StepsParams, next stepsNext) (driver.StepsResult, error)
	begunSteps func(m *mutant, p driver.BegunStepsParams, next begunStepsNext) (driver.BegunStepsResult, error)

	ctx      func(ctx context.Context) (context.Context, error) // changes the context of claims and completions
	key      func(k driver.Key) driver.Key                      // changes the key in every method
	transact func(m *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error)
	effect   func(m *mutant, ctx context.Context, id string) error
	find     func(ctx context.Context) context.Context

	now      func() time.Time // the clock; nil: the clock of the backend
	leak     string           // the name of a method that leaves a goroutine behind
	overlaps func(p driver.OverlapParams) bool

	postpones func(m *mutant, p driver.PostponeParams) bool
	counts    func(res *driver.UnfinishedResult) // changes what Unfinished has counted
	searches  func(p *driver.UnfinishedParams)   // changes what Unfinished is asked
	schedule  func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error)

	export       func(m *mutant, p driver.ExportParams, next exportNext) error
	imports      func(m *mutant, p driver.ImportParams, next importNext) error
	awaitCommits func(m *mutant, ctx context.Context) error

	unfinishedOrder func(a, b driver.UnfinishedKey) int     // replaces the order of Unfinished
	listsSteps      func(steps []driver.Step) []driver.Step // changes what Steps returns
}

type (
	unfinishedNext = func(driver.UnfinishedParams) (driver.UnfinishedResult, error)
	begunStepsNext = func(driver.BegunStepsParams) (driver.BegunStepsResult, error)
	stepsNext      = func(driver.StepsParams) (driver.StepsResult, error)
)

type transactFunc func(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error)

// mutant is package tiny's driver with one fault. Faulty methods still run atomically, so that the
// same cases fail in every run.
type mutant struct {
	*tiny.Store
	fault

	step   sync.Mutex
	seen   map[any]int // for faults that remember something
	closed chan struct{}
}

// maxOutcome is small, so that the cases with larger outcomes are fast.
const maxOutcome = 2 << 20

func (f fault) open(t testing.TB, bubble bool) *mutant {
	m := &mutant{
		Store: tiny.New(), fault: f, seen: make(map[any]int), closed: make(chan struct{}),
	}
	t.Cleanup(func() { close(m.closed) })
	m.MaxOutcome = maxOutcome
	switch {
	case f.now != nil:
		m.Now = f.now
	case bubble:
		m.Now = time.Now // every caller is in the backend's bubble, so backendClock would return the same time, only slower
	default:
		m.Now = m.backendClock()
	}
	return m
}

// commitTime is how long a commit takes in a bubble.
const commitTime = time.Millisecond

// backendClock returns the clock of the backend. Like a server's clock, it is independent of the
// caller's synctest bubble, because a separate goroutine reads the time.
func (m *mutant) backendClock() func() time.Time {
	clock := make(chan time.Time)
	ask := make(chan struct{})
	go func() {
		for {
			select {
			case <-ask:
				clock <- time.Now()
			case <-m.closed:
				return
			}
		}
	}()
	return func() time.Time {
		select {
		case ask <- struct{}{}:
			return <-clock
		case <-m.closed:
			return time.Time{}
		}
	}
}

// harnessFor returns the harness for a fault.
func (f fault) harnessFor(bubble bool) Harness {
	mutantOf := func(ctx context.Context) *mutant {
		d, _ := DriverFrom(ctx)
		return d.(*mutant)
	}
	h := Harness{
		Open: func(t testing.TB) driver.Driver {
			m := f.open(t, bubble)
			if bubble {
				m.CommitTime = commitTime
			} else {
				m.leak = "" // otherwise the bubble of a case would wait for the goroutine
			}
			return m
		},
		Peer:   func(_ testing.TB, d driver.Driver) driver.Driver { return d },
		Reopen: func(_ testing.TB, d driver.Driver) driver.Driver { return d },
		Skewed: func(_ testing.TB, d driver.Driver) driver.Driver { return d },
		Effect: func(ctx context.Context, id string) error {
			if m := mutantOf(ctx); f.effect != nil {
				return f.effect(m, ctx, id)
			}
			return mutantOf(ctx).Effect(ctx, id)
		},
		Effects:   func(ctx context.Context, id string) (int, error) { return mutantOf(ctx).Committed(id), nil },
		Interrupt: func(_ testing.TB, d driver.Driver) { d.(*mutant).Cut() },
		Contains:  func(_ testing.TB, d driver.Driver, text []byte) bool { return d.(*mutant).Contains(text) },
		Bubble:    bubble,
	}
	if f.harness != nil {
		f.harness(&h)
	}
	return h
}

// tamper changes a stored record without the driver. It does nothing if there is no record.
func (m *mutant) tamper(k driver.Key, f func(r *tiny.Record)) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if r, ok := m.Records[k]; ok {
		f(&r)
		m.Records[k] = r
	}
}

func (m *mutant) stored(k driver.Key) tiny.Record {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.Records[k]
}

func (m *mutant) remove(k driver.Key) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	delete(m.Records, k)
}

func (m *mutant) physical(k driver.Key) driver.Key {
	if m.key == nil {
		return k
	}
	return m.key(k)
}

func (m *mutant) Capabilities() driver.Capabilities {
	c := m.Store.Capabilities()
	if m.caps != nil {
		m.caps(&c)
	}
	return c
}

// through calls the faulty implementation (broken) if there is one, and otherwise the correct one
// (next).
func through[P, R any](m *mutant, p P, broken func(*mutant, P, func(P) (R, error)) (R, error), next func(P) (R, error)) (R, error) {
	m.step.Lock()
	defer m.step.Unlock()
	if broken == nil {
		return next(p)
	}
	return broken(m, p, next)
}

// leaves leaks a goroutine if m.leak names the method.
func (m *mutant) leaves(method string) {
	if m.leak == method {
		go func() { <-m.closed }()
	}
}

func (m *mutant) context(ctx context.Context) (context.Context, error) {
	if m.ctx == nil {
		return ctx, nil
	}
	return m.ctx(ctx)
}

func (m *mutant) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	ctx, err := m.context(ctx)
	if err != nil {
		return driver.ClaimResult{}, err
	}
	m.leaves("Claim")
	p.Key = m.physical(p.Key)
	return through(m, p, m.claim, func(p driver.ClaimParams) (driver.ClaimResult, error) { return m.Store.Claim(ctx, p) })
}

func (m *mutant) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	ctx, err := m.context(ctx)
	if err != nil {
		return driver.CompleteResult{}, err
	}
	p.Key = m.physical(p.Key)
	return through(m, p, m.complete, func(p driver.CompleteParams) (driver.CompleteResult, error) { return m.Store.Complete(ctx, p) })
}

func (m *mutant) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	p.Key = m.physical(p.Key)
	return through(m, p, m.release, func(p driver.ReleaseParams) (driver.ReleaseResult, error) { return m.Store.Release(ctx, p) })
}

func (m *mutant) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	p.Key = m.physical(p.Key)
	return through(m, p, m.renew, func(p driver.RenewParams) (driver.RenewResult, error) { return m.Store.Renew(ctx, p) })
}

func (m *mutant) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	p.Key = m.physical(p.Key)
	return through(m, p, m.resolve, func(p driver.ResolveParams) (driver.ResolveResult, error) { return m.Store.Resolve(ctx, p) })
}

func (m *mutant) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	p.Key = m.physical(p.Key)
	return through(m, p, m.inspect, func(p driver.InspectParams) (driver.InspectResult, error) { return m.Store.Inspect(ctx, p) })
}

func (m *mutant) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	return through(m, p, m.list, func(p driver.ListParams) (driver.ListResult, error) { return m.Store.List(ctx, p) })
}

func (m *mutant) Purge(ctx context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	return through(m, p, m.purge, func(p driver.PurgeParams) (driver.PurgeResult, error) { return m.Store.Purge(ctx, p) })
}

func (m *mutant) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	if m.postpones != nil {
		return driver.PostponeResult{Postponed: m.postpones(m, p)}, nil
	}
	return m.Store.Postpone(ctx, p)
}

func (m *mutant) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	if m.searches != nil {
		m.searches(&p)
	}
	limit := p.Limit
	if m.unfinishedOrder != nil && limit > 0 {
		p.Limit = math.MaxInt
	}
	res, err := through(m, p, m.unfinished, func(p driver.UnfinishedParams) (driver.UnfinishedResult, error) { return m.Store.Unfinished(ctx, p) })
	if m.unfinishedOrder != nil && err == nil {
		slices.SortFunc(res.Keys, m.unfinishedOrder)
		res.Keys = res.Keys[:min(limit, len(res.Keys))]
	}
	if p.Count && m.counts != nil {
		m.counts(&res)
	}
	return res, err
}

func (m *mutant) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	res, err := through(m, p, m.steps, func(p driver.StepsParams) (driver.StepsResult, error) { return m.Store.Steps(ctx, p) })
	if m.listsSteps != nil {
		res.Steps = m.listsSteps(res.Steps)
	}
	return res, err
}

func (m *mutant) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	return through(m, p, m.begunSteps, func(p driver.BegunStepsParams) (driver.BegunStepsResult, error) { return m.Store.BegunSteps(ctx, p) })
}

func (m *mutant) Schedule(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.Key = m.physical(p.Key)
	if m.schedule != nil {
		return m.schedule(m, ctx, p)
	}
	return m.Store.Schedule(ctx, p)
}

func (m *mutant) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	m.leaves("Transact")
	p.Claim.Key = m.physical(p.Claim.Key)
	run := func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := fn(ctx, c)
		done.Key = m.physical(done.Key)
		return done, err
	}
	if m.transact == nil {
		return m.Store.Transact(ctx, p, run)
	}
	return m.transact(m, ctx, p, run, m.Store.Transact)
}

func (m *mutant) FindTransaction(ctx context.Context) context.Context {
	if m.find == nil {
		return ctx
	}
	return m.find(ctx)
}

func (m *mutant) Overlaps(p driver.OverlapParams) driver.OverlapResult {
	if m.overlaps != nil {
		return driver.OverlapResult{Overlap: m.overlaps(p)}
	}
	return driver.OverlapResult{Overlap: p.Other == driver.Driver(m) && p.Scope == p.OtherScope}
}

// leaseExpired reports whether the record is claimed and its lease has expired.
func (m *mutant) leaseExpired(r tiny.Record) bool {
	return r.State == driver.StateClaimed && !m.Now().Before(r.LeaseEnd)
}
