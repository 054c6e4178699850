package idem

import (
	"strings"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
)

// expectations is what this process knows about the keys of an operation, and the store does not.
// Resolve, Correct and Forget use it to refuse mistakes.
type expectations struct {
	mu     sync.RWMutex
	scopes map[string]expectation // by the stored form of the first scope

	resultTypes recent[*outcome.Type] // of the calls whose runs have ended without an outcome
	inspected   recent[driver.State]  // what Inspect has last returned
}

// expectation describes the function or the handler that the keys of a scope belong to.
type expectation struct {
	adapter OutcomeAdapter
	result  *outcome.Type // nil: not known
	given   *Operation    // the argument of Wrap
	used    *Operation    // the same, with the options of Wrap
	later   bool          // the function is one of [Later]
}

// expect sets the expectation of a scope. Of functions that share a name but not a type, nothing is
// expected.
func (op *Operation) expect(scope string, e expectation) {
	x := op.expectations
	x.mu.Lock()
	defer x.mu.Unlock()

	stored := identity.AppendPart(op.nestedScope, scope)
	if known, ok := x.scopes[stored]; ok && e.result != nil && (known.result == nil || known.result.Name != e.result.Name) {
		e = expectation{adapter: known.adapter}
	}
	if x.scopes == nil {
		x.scopes = make(map[string]expectation)
	}
	x.scopes[stored] = e
}

func (x *expectations) of(key driver.Key) expectation {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for scope, e := range x.scopes {
		if strings.HasPrefix(key.Scope, scope) {
			return e
		}
	}
	return expectation{}
}

// runID identifies a run of a key.
type runID struct {
	key   driver.Key
	fence int64
}

// recentRuns is how many runs a [recent] remembers at least. It holds up to twice as many.
const recentRuns = 1024

// recent holds a value for each of the latest runs. It may be used concurrently.
type recent[V any] struct {
	mu           sync.Mutex
	newer, older map[runID]V
}

func (r *recent[V]) put(id runID, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == recentRuns {
		r.older = r.newer
		r.newer = make(map[runID]V)
	}
	r.newer[id] = v
}

// get returns the zero value for a run that is not remembered.
func (r *recent[V]) get(id runID) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.newer[id]; ok {
		return v
	}
	return r.older[id]
}
