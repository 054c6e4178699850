package programs

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/idem-go/idem"
)

// subject is a key of an operation.
type subject struct {
	operation int
	key       string
}

// ledger records what really happened in a program, independently of the store.
type ledger struct {
	mu     sync.Mutex
	runs   map[string]*run
	told   []string           // the runs whose results were returned to callers
	wrong  string             // describes the first rule that was broken while the program ran
	names  map[subject]string // what the runs of a key have called themselves
	keys   map[string]subject // the downstream keys
	steps  map[subject]int
	excuse map[subject]int // how many extra effects are allowed
	anew   map[subject]int // how many extra runs of a step are allowed

	declinedAt     map[subject]time.Time // when a caller first received a decline that must be final
	notRunFindings map[subject]int       // how often an operator or a reconciler found that the key had no effect
	forgotten      map[subject]bool
}

// run is one run of a function.
type run struct {
	of       subject // the key
	by       *action // the call
	request  int     // the fingerprint of the call; 0: none
	resolved bool    // an operator or WithReconcile has recorded this run as the outcome
	effect   bool    // it had an effect outside of a transaction
	promised bool    // the function believes that it had its effect

	calledAt, beganAt time.Time // the run's claim was granted between these
}

func newLedger() *ledger {
	return &ledger{
		runs: make(map[string]*run), steps: make(map[subject]int), excuse: make(map[subject]int), anew: make(map[subject]int),
		names: make(map[subject]string), keys: make(map[string]subject),
		declinedAt: make(map[subject]time.Time), notRunFindings: make(map[subject]int), forgotten: make(map[subject]bool),
	}
}

// begin records that a call runs its function, and returns the ID of the run.
func (l *ledger) begin(s subject, by *action, calledAt time.Time) (id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id = "run " + strconv.Itoa(len(l.runs)+1)
	l.runs[id] = &run{of: s, by: by, request: by.request, calledAt: calledAt, beganAt: time.Now()}
	return id
}

// happens records an effect outside of a transaction, unless forbidden returns an error.
func (l *ledger) happens(id string, forbidden func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := forbidden(); err != nil {
		return err
	}
	l.runs[id].effect, l.runs[id].promised = true, true
	return nil
}

func (l *ledger) promise(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[id].promised = true
}

// latest returns a run of the key that had its effect outside of a transaction.
func (l *ledger) latest(s subject) (id string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.runs {
		if r.of == s && r.effect {
			r.resolved = true
			return id, true
		}
	}
	return "", false
}

// answered records which run's result a request got.
func (l *ledger) answered(id string, request int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.runs[id]; r != nil && !r.resolved && r.request != 0 && request != 0 && r.request != request {
		l.wrong = fmt.Sprintf("request %d got the result of %s of %v, which belongs to request %d", request, id, r.of, r.request)
	}
}

func (l *ledger) broke(rule string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wrong = cmp.Or(l.wrong, rule)
}

// identified records the name and the downstream key of a run, which all runs of its key must
// share.
func (l *ledger) identified(s subject, name, downstream string) {
	l.sent(s, downstream)
	l.mu.Lock()
	first := cmp.Or(l.names[s], name+" "+downstream)
	l.names[s] = first
	l.mu.Unlock()
	if first != name+" "+downstream {
		l.broke(fmt.Sprintf("the runs of %v are %q and %q", s, first, name+" "+downstream))
	}
}

// sent records a downstream key, which no other key may have.
func (l *ledger) sent(s subject, downstream string) {
	l.mu.Lock()
	other, known := l.keys[downstream]
	l.keys[downstream] = s
	l.mu.Unlock()
	if known && other != s {
		l.broke(fmt.Sprintf("%v and %v pass on the same key", s, other))
	}
}

// hadEffect reports whether the run has had its effect, or believes that.
func (l *ledger) hadEffect(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs[id].promised
}

func (l *ledger) tell(ids ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = append(l.told, ids...)
}

func (l *ledger) stepFinished(s subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.steps[s]++
}

// excused allows one more effect of the key. If anew is true, it also allows one more run of each
// step.
func (l *ledger) excused(s subject, anew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.excuse[s]++
	if anew {
		l.anew[s]++
	}
}

// forgets records that an operator is about to delete the key's record, and with it any decline or
// rerun window.
func (l *ledger) forgets(s subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgotten[s] = true
}

// stepsAnew allows one more run of each step of the key. Call it when the key's outcome may expire,
// because the steps run again after expiry.
func (l *ledger) stepsAnew(s subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.anew[s]++
}

// violation returns a description of the gravest rule that was broken, or "". The map holds the
// number of committed effects of each run.
func (l *ledger) violation(operations []operation, committed map[string]int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wrong != "" {
		return safetyViolationf("%s", l.wrong)
	}
	for _, id := range l.told {
		r := l.runs[id]
		if r == nil {
			return safetyViolationf("a caller got the result %q, which no run has returned", id)
		}
		if r.promised && !r.effect && committed[id] == 0 {
			return safetyViolationf("a caller got the result of %s of %v, whose effect did not happen", id, r.of)
		}
	}

	violations := slices.Concat(l.repeatedEffects(operations, committed), l.reversedDeclines(operations, committed), l.lateRuns(operations))
	for s, n := range l.steps {
		if most := 1 + l.anew[s]; n > most {
			violations = append(violations, fmt.Sprintf("the step of %v has finished %d times, at most %d times are allowed", s, n, most))
		}
	}
	return gravest(violations...)
}

// repeatedEffects describes each call and each key that had too many effects. The caller holds
// l.mu.
func (l *ledger) repeatedEffects(operations []operation, committed map[string]int) (violations []string) {
	effects, ofCalls := make(map[subject]int), make(map[*action]int)
	for id, r := range l.runs {
		n := committed[id]
		if r.effect {
			n++
		}
		effects[r.of] += n
		if ofCalls[r.by] += n; ofCalls[r.by] > 1 {
			// A stall can cause this: the reply to a commit is lost, and the record is forgotten or
			// expires before idem asks for it.
			violations = append(violations, fmt.Sprintf("one call of %v had %d effects", r.of, ofCalls[r.by]))
		}
	}
	for s, n := range effects {
		if most := 1 + l.excuse[s]; n > most && !operations[s.operation].short {
			violation := fmt.Sprintf("%v has %d effects, at most %d are allowed", s, n, most)
			if o := operations[s.operation]; o.guarantee == idem.ExactlyOnce || o.enlists { // these hold even if a stall ends a lease
				violation = safetyViolationf("%s", violation)
			}
			violations = append(violations, violation)
		}
	}
	return violations
}
