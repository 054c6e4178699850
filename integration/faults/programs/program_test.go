package programs

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem"
)

// program consists of operations, and threads that call them at the same time.
type program struct {
	operations []operation
	threads    [][]action
}

// operation holds the options of an operation.
type operation struct {
	guarantee  idem.Guarantee
	table      int  // which of the two tables holds its records
	short      bool // its outcomes expire while the program runs
	cached     bool
	waits      bool
	holds      bool // PolicyHold
	reconciles bool
	enlists    bool // WithOwnTransaction

	storesDeclines bool          // PolicyCache under ExactlyOnce
	window         time.Duration // WithRerunWindow; 0: none
	sheds          bool          // WithLoadShedding

	extras      []extra
	lookup      []verb // what its reconciler does before it answers
	lookupFails bool   // the reconciler cannot find out what happened
}

// withOwnTransactions returns a program in which about half of the operations that could have
// WithOwnTransaction have it. They lose the options that it refuses.
func (p program) withOwnTransactions(seed uint64) program {
	r := rand.New(rand.NewPCG(seed, 1))
	p.operations = slices.Clone(p.operations)
	for i, o := range p.operations {
		if o.guarantee != idem.AtLeastOnce || r.IntN(2) == 0 {
			continue
		}
		o.enlists = true
		o.holds = false
		o.reconciles = false
		o.extras = slices.DeleteFunc(slices.Clone(o.extras), func(e extra) bool { return e == failsOpen || e == failureRetention })
		p.operations[i] = o
	}
	return p
}

// withDeclinesAndWindows returns a program in which about half of the ExactlyOnce operations store
// declines, and half of those that could have WithRerunWindow have it. Most windows pass while the
// program runs.
func (p program) withDeclinesAndWindows(seed uint64) program {
	r := rand.New(rand.NewPCG(seed, 2))
	p.operations = slices.Clone(p.operations)
	for i, o := range p.operations {
		switch {
		case r.IntN(2) == 0:
		case o.guarantee == idem.ExactlyOnce:
			o.storesDeclines = true
			if !o.registersDecline() && r.IntN(4) > 0 {
				o.extras = append(slices.Clone(o.extras), []extra{namedVariable, namedType}[r.IntN(2)])
			}
		case o.guarantee == idem.AtLeastOnce && !o.holds && !o.enlists && !o.has(failsOpen):
			o.window = []time.Duration{time.Millisecond, soon, soon, time.Hour}[r.IntN(4)]
			if o.short {
				o.window = min(o.window, soon/2) // idem refuses a window of more than half the retention
			}
		}
		p.operations[i] = o
	}

	// Few calls fail by chance, and even fewer are retried, so add a thread that does both.
	for i, o := range p.operations {
		if o.storesDeclines || o.window > 0 {
			g := generator{r, len(p.operations), false}
			p.threads = append(slices.Clone(p.threads), g.retriedFailure(i, o))
		}
	}
	return p
}

// withLoadShedding returns a program in which about half of the operations that could have
// WithLoadShedding have it.
func (p program) withLoadShedding(seed uint64) program {
	r := rand.New(rand.NewPCG(seed, 3))
	p.operations = slices.Clone(p.operations)
	for i, o := range p.operations {
		p.operations[i].sheds = r.IntN(2) == 0 && !o.has(failsOpen)
	}
	return p
}

func (o operation) registersDecline() bool { return o.has(namedVariable) || o.has(namedType) }

func (o operation) has(e extra) bool { return slices.Contains(o.extras, e) }

// verb says what an action does.
type verb string

const (
	// The actions of a thread.
	call     verb = "call"
	commit   verb = "commit"   // a transaction of the caller that is committed; the calls in it join it
	rollback verb = "rollback" // a transaction of the caller that is rolled back
	notRun   verb = "not run"  // an operator records what has happened to a key with an unknown outcome
	forget   verb = "forget"
	pause    verb = "pause" // until leases and short retentions have expired

	// The actions of a function. A function can also call operations.
	effect  verb = "effect"
	step    verb = "step"
	fail    verb = "fail"    // the function returns a permanent failure
	timeout verb = "timeout" // the function returns a transient failure
	die     verb = "die"     // the process dies
	panics  verb = "panic"
	exit    verb = "end the goroutine"
	outlive verb = "outlive" // the function runs for longer than its lease, which cannot be renewed
	hide    verb = "hide"    // the function ignores the error of a statement after which the database rolls back
)

// action is one thing that a thread or a function does.
type action struct {
	do        verb
	process   int
	operation int
	key       int
	body      []action      // the actions inside a call, a step or a transaction
	request   int           // the fingerprint of a call; 0: none
	limit     time.Duration // the time limit of the context; 0: none
	hidden    bool          // the function ignores the error of the call
}

// newProgram returns the random program of a seed. It has transactions only if guarantees contains
// ExactlyOnce.
func newProgram(seed uint64, guarantees []idem.Guarantee) program {
	r := rand.New(rand.NewPCG(seed, 0))
	p := program{}
	for range 1 + r.IntN(3) {
		o := operation{
			guarantee: guarantees[r.IntN(len(guarantees))],
			table:     r.IntN(2), short: r.IntN(4) == 0, cached: r.IntN(2) == 0, waits: r.IntN(2) == 0,
		}
		o.holds = o.guarantee == idem.AtLeastOnce && r.IntN(5) == 0
		o.reconciles = o.guarantee != idem.ExactlyOnce && r.IntN(3) == 0
		for _, e := range slices.Sorted(maps.Keys(extras(o.guarantee, ""))) {
			if r.IntN(8) == 0 && (!o.holds || e != releases && e != failsOpen) {
				o.extras = append(o.extras, e)
			}
		}
		if o.reconciles {
			o.lookup = []verb{attemptVerbs[r.IntN(len(attemptVerbs))], attemptVerbs[r.IntN(len(attemptVerbs))]}
			o.lookupFails = r.IntN(3) == 0
		}
		p.operations = append(p.operations, o)
	}
	g := generator{r, len(p.operations), slices.Contains(guarantees, idem.ExactlyOnce)}
	for range 1 + r.IntN(3) {
		p.threads = append(p.threads, g.thread())
	}
	return p
}

type generator struct {
	*rand.Rand

	operations   int
	transactions bool
}

func (g generator) thread() (all []action) {
	for range 1 + g.IntN(4) {
		a := action{do: call, process: g.IntN(2), operation: g.IntN(g.operations), key: g.IntN(2)}
		switch n := g.IntN(20); {
		case n < 4 && g.transactions:
			a.do = []verb{commit, rollback, rollback}[g.IntN(3)]
			for range 1 + g.IntN(2) {
				a.body = append(a.body, g.call(1))
			}
		case n < 7:
			a.do = pause
		case n < 9:
			a.do = notRun
		case n < 10:
			a.do = forget
		default:
			a = g.call(0)
		}
		all = append(all, a)
	}
	return all
}

// retriedFailure returns a thread whose call of the nth operation fails after its effect, and is
// then retried.
func (g generator) retriedFailure(n int, o operation) []action {
	key := g.IntN(2)
	callWith := func(body ...action) action {
		return action{do: call, process: g.IntN(2), operation: n, key: key, body: body}
	}

	if o.storesDeclines {
		return []action{callWith(action{do: effect}, action{do: fail}), callWith(action{do: effect})}
	}
	return []action{
		callWith(action{do: step}, action{do: effect}, action{do: []verb{timeout, die}[g.IntN(2)]}),
		{do: pause},
		callWith(action{do: step}, action{do: effect}),
	}
}

func (g generator) call(depth int) action {
	a := action{do: call, process: g.IntN(2), operation: g.IntN(g.operations), key: g.IntN(2), request: max(0, g.IntN(6)-3)}
	if g.IntN(5) == 0 {
		a.limit = time.Duration(g.IntN(40)+1) * time.Duration(g.IntN(1000)+1) * time.Microsecond
	}
	if g.IntN(4) == 0 {
		a.body = append(a.body, action{do: step, body: g.useAttempt(nil)})
	}
	if g.IntN(4) == 0 && depth < 2 {
		b := g.call(depth + 1)
		b.hidden = g.IntN(3) == 0
		a.body = append(a.body, b)
	}
	if g.IntN(6) == 0 {
		a.body = append(a.body, action{do: []verb{outlive, hide}[g.IntN(2)]})
	}
	a.body = append(a.body, action{do: effect})
	if g.IntN(3) == 0 {
		end := action{do: []verb{fail, timeout, timeout, die, panics, exit}[g.IntN(6)]}
		a.body = slices.Insert(a.body, g.IntN(len(a.body)+1), end)
	}
	if g.IntN(4) == 0 {
		a.body = slices.Insert(a.body, g.IntN(len(a.body)+1), action{do: []verb{later, afterCommit}[g.IntN(2)]})
	}
	a.body = g.useAttempt(a.body)
	return a
}

// useAttempt inserts, in one of three cases, an action that uses the Attempt.
func (g generator) useAttempt(body []action) []action {
	if g.IntN(3) != 0 {
		return body
	}
	return slices.Insert(body, g.IntN(len(body)+1), action{do: attemptVerbs[g.IntN(len(attemptVerbs))]})
}

// shorter returns the variants of p with a thread, an action or some options removed.
func (p program) shorter() (all []program) {
	for i := range p.threads {
		all = append(all, program{p.operations, slices.Delete(slices.Clone(p.threads), i, i+1)})
		for _, thread := range without(p.threads[i]) {
			q := program{p.operations, slices.Clone(p.threads)}
			q.threads[i] = thread
			all = append(all, q)
		}
	}
	for i, o := range p.operations {
		for _, plainer := range o.plainer() {
			if !reflect.DeepEqual(plainer, o) {
				q := program{slices.Clone(p.operations), p.threads}
				q.operations[i] = plainer
				all = append(all, q)
			}
		}
	}
	return all
}

// plainer returns the variants of o with some options removed.
func (o operation) plainer() (all []operation) {
	for _, remove := range []func(*operation){
		func(o *operation) { o.holds, o.reconciles = false, false },
		func(o *operation) { o.table, o.cached, o.waits = 0, false, false },
		func(o *operation) { o.short = false },
		func(o *operation) { o.storesDeclines, o.window = false, 0 },
		func(o *operation) { o.sheds = false },
		func(o *operation) { o.lookup = nil },
		func(o *operation) { o.extras = nil },
	} {
		variant := o
		remove(&variant)
		all = append(all, variant)
	}
	for i := range o.extras {
		variant := o
		variant.extras = slices.Delete(slices.Clone(o.extras), i, i+1)
		all = append(all, variant)
	}
	return all
}

// without returns the variants of the list in which one action is removed or simplified.
func without(actions []action) (all [][]action) {
	for i, a := range actions {
		all = append(all, slices.Delete(slices.Clone(actions), i, i+1))
		plain := a
		plain.request, plain.limit, plain.hidden = 0, 0, false
		if !reflect.DeepEqual(a, plain) {
			simpler := slices.Clone(actions)
			simpler[i] = plain
			all = append(all, simpler)
		}
		for _, body := range without(a.body) {
			rest := slices.Clone(actions)
			rest[i].body = body
			all = append(all, rest)
		}
	}
	return all
}

// String returns a readable description of the program.
func (p program) String() string {
	var b strings.Builder
	for i, o := range p.operations {
		fmt.Fprintf(&b, "operation %d: %v, table %d", i, o.guarantee, o.table)
		for word, is := range map[string]bool{
			"outcomes expire soon": o.short, "local cache": o.cached, "waits": o.waits, "PolicyHold": o.holds, "reconciles": o.reconciles,
			"own transaction": o.enlists, "stores declines": o.storesDeclines, "rerun window of " + o.window.String(): o.window > 0,
			"sheds load": o.sheds,
		} {
			if is {
				b.WriteString(", " + word)
			}
		}
		fmt.Fprintf(&b, "; extras %q; reconciler %q, which fails: %v\n", o.extras, o.lookup, o.lookupFails)
	}
	for i, thread := range p.threads {
		fmt.Fprintf(&b, "thread %d:\n", i)
		write(&b, thread, "  ")
	}
	return b.String()
}

func write(b *strings.Builder, actions []action, indent string) {
	for _, a := range actions {
		b.WriteString(indent + string(a.do))
		if a.do == call || a.do == notRun || a.do == forget {
			fmt.Fprintf(b, " operation %d, key %d, in process %d", a.operation, a.key, a.process)
		}
		if a.request != 0 {
			fmt.Fprintf(b, ", for request %d", a.request)
		}
		if a.limit != 0 {
			fmt.Fprintf(b, ", for at most %v", a.limit)
		}
		if a.hidden {
			b.WriteString(", and go on however it ends")
		}
		b.WriteByte('\n')
		write(b, a.body, indent+"  ")
	}
}
