package programs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
)

const (
	lease = 300 * time.Millisecond // in a program's first run
	soon  = 50 * time.Millisecond  // the retention of outcomes that expire within a program

	shedAfter = 10 * time.Millisecond
)

// store is a store on which programs run.
type store struct {
	name    string
	drivers [2]driver.Driver // in a database, each has its own table
	db      database         // nil: the store has no transactions

	lastReplyNanos, lastStallEndNanos atomic.Int64 // Unix times, which watch sets

	repeatedPrograms atomic.Int64 // how many programs have broken a rule during a stall, and were run again

	ahead driver.Driver // if it is set, the second process uses it: the same records, with a clock that is ahead
}

// driverOf returns the driver with which a process uses a table.
func (s *store) driverOf(process, table int) driver.Driver {
	if process == 1 && s.ahead != nil {
		return s.ahead
	}
	return s.drivers[table]
}

// database has the effects that are written in transactions.
type database interface {
	// transact runs body in a transaction of the caller, and commits if body returns true. It
	// reports whether it has committed.
	transact(ctx context.Context, body func(context.Context) bool) bool
	// inTransaction reports whether ctx carries a transaction, which write and spoil need.
	inTransaction(ctx context.Context) bool
	// write writes the effect of a run.
	write(ctx context.Context, program, run string) error
	// spoil runs a statement after which the database rolls back the transaction, and ignores the
	// error.
	spoil(ctx context.Context, program string)
	// committed returns the run of each effect that was committed.
	committed(ctx context.Context, program string) ([]string, error)
}

// enlistingDatabase is a database whose store has an Enlist method.
type enlistingDatabase interface {
	// enlist runs body in a new enlisted transaction, and commits if body succeeds.
	enlist(ctx context.Context, body func(context.Context) error) error
}

// newProgram returns the program of a seed, with the features that the store has.
func (s *store) newProgram(seed uint64) program {
	p := newProgram(seed, s.guarantees())
	if _, ok := s.db.(enlistingDatabase); ok {
		p = p.withOwnTransactions(seed)
	}
	return p.withDeclinesAndWindows(seed).withLoadShedding(seed)
}

func (s *store) guarantees() []idem.Guarantee {
	if s.db == nil {
		return []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce}
	}
	return []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce, idem.ExactlyOnce}
}

// world holds everything that one program needs while it runs.
type world struct {
	*store
	*ledger

	followUps followUps

	id       string
	lease    time.Duration
	settings []operation
	faults   func(faults.Call) faults.CallFault

	forgetsVerify bool // each operation's first call verifies the store, which costs a SQL server more than the program does

	drawCrowd func() (crowd, bool) // draws whether the next call with WithLoadShedding finds its gate full

	mu        sync.Mutex
	processes [2]*process
}

// patience is how long to wait for a run to end before resolving its unknown outcome. A slow
// machine may need longer than a lease to cancel the function.
func (w *world) patience() time.Duration { return 2 * w.lease }

// process simulates an operating system process. When it dies, another one takes its place.
type process struct {
	number     int
	operations []*idem.Operation
	publish    func(context.Context, string) error // a function of Later
	died       chan struct{}
	deaf       atomic.Int64 // the number of running outlive actions; renewals fail while it is above 0

	mu    sync.Mutex
	calls []subject // the running calls whose effects may happen again if the process dies
}

// begins records a running call. Call the returned function when that call ends.
func (p *process) begins(s subject) (returned func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls = append(p.calls, s)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.calls = slices.Delete(p.calls, slices.Index(p.calls, s), slices.Index(p.calls, s)+1)
	}
}

// die ends the process, and returns the calls that were running.
func (p *process) die() []subject {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead() {
		return nil
	}
	close(p.died)
	return slices.Clone(p.calls)
}

var errInjected = errors.New("the process is dead")

func newWorld(s *store, p program, seed uint64, id string, lease time.Duration) (*world, error) {
	w := &world{
		store: s, ledger: newLedger(), id: id, lease: lease, settings: p.operations,
		faults:    faults.Seeded(seed, 0.03, faults.CallFault{Before: true}, faults.CallFault{After: true}),
		drawCrowd: seededCrowds(seed), forgetsVerify: seed%4 == 0,
	}
	w.followUps.named = map[string]followUp{}
	for i := range w.processes {
		if err := w.start(i); err != nil {
			return nil, err
		}
	}
	return w, nil
}

func (w *world) process(i int) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.processes[i]
}

// start starts a process with its own operations.
func (w *world) start(i int) error {
	p := &process{number: i, died: make(chan struct{})}
	plan := func(c faults.Call) faults.CallFault {
		if p.dead() || c.Method == "Renew" && p.deaf.Load() > 0 {
			return faults.CallFault{Before: true}
		}
		return w.faults(c)
	}
	_, publish, err := w.newEvents(faults.Inject(w.driverOf(i, 0), plan), w.lease, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	p.publish = publish

	for n, o := range w.settings {
		d := faults.Inject(w.driverOf(i, o.table), plan)
		if o.sheds {
			d = crowdedStore{d}
		}
		alias := w.id + "-" + strconv.Itoa(n)
		opts := w.options(n, o)
		accepted := extras(o.guarantee, alias)
		for _, e := range o.extras {
			if accepted[e] != nil {
				opts = append(opts, accepted[e])
			}
		}
		if o.has(moves) && i == 1 {
			opts = append(opts, formerKey)
		}
		op, err := w.newOperation(alias, d, o.guarantee, opts...)
		if err != nil {
			return err
		}
		p.operations = append(p.operations, op)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.processes[i] = p
	return nil
}

func (w *world) newOperation(alias string, d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) (*idem.Operation, error) {
	op, err := idem.New(idem.Alias(alias), d, g, opts...)
	if err == nil && !w.forgetsVerify {
		core.Of(op).SkipStoreCheck()
	}
	return op, err
}

func (p *process) dead() bool {
	select {
	case <-p.died:
		return true
	default:
		return false
	}
}

func (w *world) options(n int, o operation) []idem.OperationOption {
	opts := []idem.OperationOption{idem.WithLogger(slog.New(slog.DiscardHandler))}
	if o.guarantee != idem.ExactlyOnce {
		opts = append(opts, idem.WithLeaseTTL(w.lease))
	}
	opts = append(opts, requiredOptions(o.guarantee)...)
	if o.short {
		opts = append(opts, idem.WithRetention(soon))
	}
	if o.cached {
		opts = append(opts, idem.WithLocalCache(10))
	}
	if o.waits {
		opts = append(opts, idem.WithWait(2*w.lease))
	}
	if o.enlists {
		opts = append(opts, idem.WithOwnTransaction())
	}
	switch {
	case o.holds:
		opts = append(opts, idem.WithFailurePolicy(idem.PolicyHold))
	case o.storesDeclines:
		opts = append(opts, idem.WithFailurePolicy(idem.PolicyCache))
	case o.guarantee == idem.ExactlyOnce && (o.registersDecline() || o.has(failureRetention)): // these require a policy
		opts = append(opts, idem.WithFailurePolicy(idem.PolicyRelease))
	}
	if o.window > 0 {
		opts = append(opts, idem.WithRerunWindow(o.window))
	}
	if o.sheds {
		opts = append(opts, idem.WithLoadShedding(shedAfter))
	}
	if o.reconciles {
		opts = append(opts, idem.WithReconcile(func(ctx context.Context, key string) (idem.Outcome, error) {
			s := subject{n, strings.TrimPrefix(key, newKey)}
			for _, v := range o.lookup {
				w.use(ctx, v, s)
			}
			if o.lookupFails {
				return idem.Outcome{}, errTimeout
			}
			return w.truth(ctx, s)
		}))
	}
	return opts
}

// truth gives any run of the key time to end, and then returns the key's real outcome according to
// the ledger.
func (w *world) truth(ctx context.Context, s subject) (idem.Outcome, error) {
	select {
	case <-time.After(w.patience()):
	case <-ctx.Done():
		return idem.Outcome{}, ctx.Err()
	}
	if run, ok := w.latest(s); ok {
		return idem.Succeeded(run), nil
	}
	w.foundNotRun(s)
	return idem.NotRun(), nil
}

// committed returns the runs whose effects were written in transactions that have committed.
func (w *world) committed(ctx context.Context) (map[string]int, error) {
	if w.db == nil {
		return map[string]int{}, nil
	}
	runs, err := w.db.committed(ctx, w.id)
	counts := make(map[string]int)
	for _, run := range runs {
		counts[run]++
	}
	return counts, err
}
