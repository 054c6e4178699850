package core

import (
	"cmp"
	"reflect"
	"strings"
	"sync"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/protocol/resolve"
)

// Functions holds what this process knows about an operation's keys but the store doesn't, such
// as their result types. It lets Resolve reject a value that duplicates couldn't read.
type Functions struct {
	mu      sync.RWMutex
	byScope map[string]Function // by the stored form of the first scope

	RecentRuns resolve.RecentRuns

	// WarnedOfFirstFormat has the name of each wrapped function, and whether package former warned that it
	// used a record in the first format.
	WarnedOfFirstFormat sync.Map
}

// Function describes the wrapped function or the handler that the keys of a scope belong to.
type Function struct {
	OutcomeAdapter OutcomeAdapter
	ResultType     *outcome.Type // nil: not known
	BaseOp         *Operation    // the operation that was passed to Wrap
	OpWithOptions  *Operation    // BaseOp with the options of Wrap
	IsJob          bool          // the function is a job handler of idem.Later

	// These are for idem.Operation.ResultOf.
	CallOptions []api.ExecuteOption // nil if functions with different scopes share the name
	Scope       string
	GoType      reflect.Type
	UntilDone   bool
}

// RegisterFunction remembers which function a scope's keys belong to. If two functions share a name
// but differ in result type, there's no telling which one a key is for, so only the adapter is
// kept.
func (op *Operation) RegisterFunction(scope string, e Function) {
	x := op.Functions
	x.mu.Lock()
	defer x.mu.Unlock()

	stored := identity.AppendPart(op.NestedScopePrefix, scope)
	if known, ok := x.byScope[stored]; ok && e.ResultType != nil && (known.ResultType == nil || known.ResultType.Name != e.ResultType.Name) {
		e = Function{OutcomeAdapter: known.OutcomeAdapter}
	}
	// ResultOf takes only a name, so it can't choose between functions with different scopes.
	if known, ok := x.byScope[stored]; ok && (known.Scope != e.Scope || known.CallOptions == nil) {
		e.CallOptions = nil
	}
	if x.byScope == nil {
		x.byScope = make(map[string]Function)
	}
	x.byScope[stored] = e
}

// OfKey returns the function whose scope contains key, or a zero one.
func (x *Functions) OfKey(key driver.Key) Function {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for scope, e := range x.byScope {
		if strings.HasPrefix(key.Scope, scope) {
			return e
		}
	}
	return Function{}
}

// Names reports, for the name of each wrapped function and handler, whether it handles jobs.
func (x *Functions) Names() (isJobByName map[string]bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	isJobByName = make(map[string]bool, len(x.byScope))
	for stored, f := range x.byScope {
		isJobByName[identity.SplitScopes(stored)[0]] = f.IsJob
	}
	return isJobByName
}

// WithRetentionOfRenamed lengthens the periods in cfg to those of every function that has former
// keys. A former key can't be mapped back to its function, and an outcome that expires before that
// function expects it to would be paid again.
func (x *Functions) WithRetentionOfRenamed(cfg Config) *Config {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, function := range x.byScope {
		if function.OpWithOptions == nil || len(function.OpWithOptions.Defaults.Former.Keys) == 0 {
			continue
		}
		renamed := &function.OpWithOptions.Defaults

		// This comes first, because a FailureRetention of zero stands for the Retention that's
		// about to change.
		cfg.FailureRetention = max(cmp.Or(cfg.FailureRetention, cfg.Retention), cmp.Or(renamed.FailureRetention, renamed.Retention))
		cfg.Retention = max(cfg.Retention, renamed.Retention)
	}
	return &cfg
}
