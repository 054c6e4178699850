package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem"
)

// patience is how long two runs of a key may overlap. After that, the earlier run must have
// returned or been cancelled. Its context should end before its lease does, but timers are late on
// a busy machine.
const patience = time.Second

// ledger records what really happened to the keys of one store, independently of the store.
type ledger struct {
	mu      sync.Mutex
	entries map[string]*entry
	effects int      // how many effects of all keys were accepted
	stale   int      // how many effects were refused, because a later run had already had its effect
	wrong   []string // descriptions of the violations
	excused int      // how many violations were ignored, because a failover of the store had lost records
}

type entry struct {
	guarantee idem.Guarantee
	entered   int               // how often the function was called
	fence     int64             // the fence of the last run that had its effect
	fences    map[int64]bool    // the fences of all runs
	active    map[*attempt]bool // the runs that have not returned
	outcome   string            // the stored outcome; empty: none yet
}

// attempt is one run of the function of a key.
type attempt struct {
	ctx   context.Context //nolint:containedctx // the ledger checks whether it has ended
	key   string
	fence int64
}

func newLedger() *ledger { return &ledger{entries: make(map[string]*entry)} }

// violationf records a violation.
func (l *ledger) violationf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.brokenf(format, args...)
}

// brokenf is violationf for callers that hold the lock.
func (l *ledger) brokenf(format string, args ...any) {
	l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
}

func (l *ledger) of(key string, g idem.Guarantee) *entry {
	e := l.entries[key]
	if e == nil {
		e = &entry{guarantee: g, fences: make(map[int64]bool), active: make(map[*attempt]bool)}
		l.entries[key] = e
	}
	return e
}

// enter records that a run begins, and checks that it is allowed.
func (l *ledger) enter(ctx context.Context, key string, g idem.Guarantee, fence int64) *attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.of(key, g)
	e.entered++
	a := &attempt{ctx: ctx, key: key, fence: fence}
	switch {
	case e.outcome != "":
		l.brokenf("%s: the function ran again after the outcome %q was stored", key, e.outcome)
	case g == idem.AtMostOnce && e.entered > 1:
		l.brokenf("%s: an AtMostOnce function ran %d times", key, e.entered)
	case g != idem.ExactlyOnce && e.fences[fence]:
		l.brokenf("%s: two runs have the fence %d", key, fence)
	}
	e.fences[fence] = true
	if g != idem.ExactlyOnce { // a transaction that has lost its connection is rolled back
		for other := range e.active {
			l.watch(e, other)
		}
	}
	e.active[a] = true
	return a
}

// watch records a violation if the run does not learn in time that it has lost its lease. It is
// called when another run of the key begins.
func (l *ledger) watch(e *entry, a *attempt) {
	if a.ctx.Err() != nil {
		return
	}
	time.AfterFunc(patience, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if e.active[a] && a.ctx.Err() == nil {
			l.brokenf("%s: a run continues although the next one has begun", a.key)
		}
	})
}

// effect accepts the effect of a run, unless a run with a higher fence has already had its effect.
func (l *ledger) effect(a *attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[a.key]
	if a.fence < e.fence {
		l.stale++
		return
	}
	e.fence = a.fence
	l.effects++
}

func (l *ledger) leave(a *attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.entries[a.key].active, a)
}

// recorded records that a caller got this stored outcome, and checks that the outcome is consistent
// with the ledger.
func (l *ledger) recorded(key string, g idem.Guarantee, outcome string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.of(key, g)
	switch {
	case e.entered == 0:
		l.brokenf("%s: the key has the outcome %q, but its function never ran", key, outcome)
	case e.outcome != "" && e.outcome != outcome:
		l.brokenf("%s: the key has two outcomes, %q and %q", key, e.outcome, outcome)
	}
	e.outcome = outcome
}

// known returns the stored outcome of a key, or "" if there is none.
func (l *ledger) known(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.entries[key]; e != nil {
		return e.outcome
	}
	return ""
}

// excuse discards the violations in l.wrong[since:], and counts them as excused.
func (l *ledger) excuse(since int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.excused += len(l.wrong) - since
	l.wrong = l.wrong[:since]
}

func (l *ledger) violations() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.wrong)
}

// forget removes all keys from the ledger.
func (l *ledger) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.entries)
}

// hopeless reports whether there are more than maxShown violations, so that further ones would not
// be printed.
func (l *ledger) hopeless() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.wrong) > maxShown
}

func (l *ledger) count(effects int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effects += effects
}
