package idemtest

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/resume"
)

const (
	maxRetries = 4           // after which a key counts as stuck
	patience   = time.Minute // after which a call counts as hanging
)

// world is what the processes of one schedule share.
type world struct {
	*config

	schedule   schedule
	store      driver.Driver
	recovering *Process // the process of the second fault
	onCrash    func()   // lets a test of this package kill the real process
	running    sync.WaitGroup

	mu          sync.Mutex
	changed     sync.Cond
	over        bool
	processes   []*Process
	owners      map[driver.Key]owner
	fences      map[int64]bool      // those that the store has told
	unknown     map[driver.Key]bool // the keys whose outcome is unknown, and waits for an operator
	bookkeeping map[driver.Key]bool // see isBookkeeping
	effects     map[string]*Effect
	happened    []occurrence
	stepEnds    []stepEnd
	replayed    bool          // a step was not run, because it had an outcome
	joined      []*joinedCall // not known to be committed
	firstResult string        // the text of the first success
	claimed     bool          // a key was granted
	transacted  bool
	committed   bool // an ExactlyOnce call was committed
	scheduled   bool // a call of idem.Later was made
	resumable   bool // another call has stored its input
	redelivered bool // the call is a message, which a broker delivers until it has ended
	timeline    []string
	problems    []problem
}

// play runs a schedule to its end.
func (c *config) play(tb testing.TB, s schedule) *world {
	tb.Helper()

	w := c.newWorld(c.open(tb), s)
	defer w.end()

	first := w.call(w.newProcess(s.first, s.detour.crash))
	if s == (schedule{}) {
		w.checkWithoutFault(first)
	}
	w.recoverFrom(first)
	return w
}

func (c *config) newWorld(store driver.Driver, s schedule) *world {
	w := &world{
		config: c, schedule: s, store: store, owners: map[driver.Key]owner{}, fences: map[int64]bool{}, effects: map[string]*Effect{},
		unknown: map[driver.Key]bool{}, bookkeeping: map[driver.Key]bool{},
	}
	w.changed.L = &w.mu
	return w
}

func (w *world) newProcess(injections ...injection) *Process {
	p := &Process{world: w, injections: injections, died: make(chan struct{}), seen: map[string]int{}}
	p.store = newStore(p)
	w.update(func() {
		w.processes = append(w.processes, p)
		p.number = len(w.processes)
	})
	return p
}

// recoverFrom lets the client retry until it has a final answer, sends one more duplicate, and checks the end. If
// the client has abandoned the call, only Resume runs.
func (w *world) recoverFrom(last answer) {
	if w.schedule.abandoned {
		w.resume(w.newProcess())
		w.checkFollowers()
		return
	}

	next := func() *Process {
		if w.recovering != nil {
			return w.newProcess()
		}
		w.recovering = w.newProcess(w.schedule.second)
		return w.recovering
	}

	if w.schedule.resume {
		w.resume(next())
		if w.schedule.second != (injection{}) {
			w.resume(next())
		}
	}
	withoutClient := len(w.happened)

	for try := 0; try < maxRetries && last.status == retry && len(w.problems) == 0; try++ {
		last = w.call(next())
	}
	w.finishLater()
	if last.status != retry && len(w.problems) == 0 {
		last = w.callAgain(last)
	}
	w.checkEnd(last, withoutClient)
}

// callAgain sends a duplicate after the final answer. A failure that is not stored, such as a dead letter, lets the
// duplicate finish the work. But nobody has to send that duplicate, so it does not excuse what the failure has left.
func (w *world) callAgain(final answer) answer {
	left := w.leftBehind()
	again := w.call(w.newProcess())
	if final.status == failed && again.status == succeeded {
		for _, p := range left {
			w.complain(p)
		}
	}
	return again
}

// call sends the client's call to a process.
func (w *world) call(p *Process) answer {
	a, answered := w.run(p, func(ctx context.Context, c Call) answer { return c.send(ctx) })
	if !answered {
		return answer{}
	}

	if a.status != succeeded && p.uncertain {
		a.status = unknown
	}
	w.update(func() { p.logf("answers %s", excerpt(a.text)) })
	w.checkAnswer(a)
	return a
}

func (w *world) resume(p *Process) {
	w.update(func() { p.logf("runs Resume") })
	w.run(p, func(ctx context.Context, _ Call) answer {
		for _, op := range p.resumers {
			p.Must(op.Resume(resume.OneRound(ctx)))
		}
		return answer{}
	})
}

// run builds the service in a process, and lets it work. Afterwards the process is dead, and its keys are free.
func (w *world) run(p *Process, work func(context.Context, Call) answer) (a answer, answered bool) {
	ctx, cancel := context.WithCancel(simulation{p}.Background()) // end calls it
	p.cancel = cancel

	answers := make(chan answer, 1)
	w.running.Go(func() {
		defer close(answers)
		defer func() {
			if value := recover(); value != nil {
				w.complain(problem{what: fmt.Sprintf("the call panics: %v\n%s", value, debug.Stack())})
			}
		}()

		call := w.build(p)
		if call.send == nil {
			p.Must(errors.New("return the result of Func, Do, HTTP or Message"))
		}
		w.update(func() { w.redelivered = call.redelivered })
		answers <- work(ctx, call)
	})

	select {
	case a, answered = <-answers:
		w.await(p.isIdle)
	case <-p.died:
	case <-time.After(patience):
		w.complain(p.hanging())
		cancel()
	}
	w.update(func() { answered = answered && !p.dead && !p.unheard })

	p.die()
	w.await(func() bool { return p.requests == 0 && p.transactions == 0 })
	p.loseLeases()
	w.findCommits()
	return a, answered
}

// end lets the frozen goroutines end.
func (w *world) end() {
	w.update(func() { w.over = true })
	for _, p := range w.processes {
		p.cancel()
	}

	ended := make(chan struct{})
	go func() {
		w.running.Wait()
		w.await(func() bool { return !slices.ContainsFunc(w.processes, (*Process).hasCalls) }) // a server has goroutines of its own
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(patience):
	}
}

// update changes the world under its mutex, and wakes those who wait for a change.
func (w *world) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	w.changed.Broadcast()
}

func (w *world) await(condition func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for !condition() {
		w.changed.Wait()
	}
}
