package idem

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/internal/engine"
)

// Registry is the collection of a program's operations. Put it into the context of the calls with
// [ContextWithRegistry]. A call can then select its operation by its [Alias]. There is no global
// registry. A Registry is immutable and may be used concurrently.
type Registry struct {
	defaultOp *Operation
	ops       map[Alias]*Operation
}

type registryCtxKey struct{}

// NewRegistry returns a registry of def and others. def is the operation of calls without an alias.
// If def is nil, such calls return [ErrConfig]. NewRegistry returns [ErrConfig] if two operations
// have the same alias, or if they would share records in one store.
func NewRegistry(def *Operation, others ...*Operation) (*Registry, error) {
	r := &Registry{defaultOp: def, ops: make(map[Alias]*Operation, len(others)+1)}
	all := others
	if def != nil {
		all = append([]*Operation{def}, others...)
	}
	for i, op := range all {
		if !op.isValid() {
			return nil, configError("", "an operation of the registry is nil or was not made by New or NewOperation: only the default may be nil")
		}
		if r.ops[op.alias] != nil {
			return nil, configError(op.alias, "two operations of the registry have this alias: rename one")
		}
		for _, other := range all[:i] {
			if op.mayShareRecordsWith(other) || other.mayShareRecordsWith(op) {
				return nil, configError(op.alias, "the operation would share its records with %q in the same store: "+
					"give one of them WithKeySpace", string(other.alias))
			}
		}
		r.ops[op.alias] = op
	}
	return r, nil
}

// Operation returns the operation with the alias. If there is none, it returns [ErrConfig] with a
// message that lists the known aliases.
func (r *Registry) Operation(alias Alias) (*Operation, error) {
	if op := r.ops[alias]; op != nil {
		return op, nil
	}
	names := make([]string, 0, len(r.ops))
	for a := range r.ops {
		names = append(names, strconv.Quote(string(a)))
	}
	slices.Sort(names)
	return nil, configError(alias, "the registry has no such operation, only %s", strings.Join(names, ", "))
}

// Verify checks the stores of all operations as [Operation.Verify] does, each store once. It
// returns the first error.
func (r *Registry) Verify(ctx context.Context) error {
	type store struct {
		op    *Operation
		users []*Operation
	}
	var stores []*store
	for _, alias := range r.aliases() {
		op := r.ops[alias]
		i := slices.IndexFunc(stores, func(s *store) bool { return engine.Base(s.op.driver) == engine.Base(op.driver) })
		if i < 0 {
			i = len(stores)
			stores = append(stores, &store{op: op})
		}
		stores[i].users = append(stores[i].users, op)
	}
	for _, s := range stores {
		if err := s.op.verifyStore(ctx, s.users); err != nil {
			return err
		}
	}
	return nil
}

// Drain calls [Operation.Drain] for each operation, in the alphabetical order of their aliases, and
// stops at the first error. It does not return to an operation that is drained already. So if the
// functions of one operation enqueue jobs in another, drain the first one yourself before.
func (r *Registry) Drain(ctx context.Context) error {
	for _, op := range r.ops { // start all timers now, not when an operation's turn comes
		end := op.stopStartingJobsAtHalfDeadline(ctx)
		defer end() //nolint:gocritic // each timer runs until all are drained
	}
	for _, alias := range r.aliases() {
		if err := r.ops[alias].Drain(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *Registry) aliases() []Alias {
	all := make([]Alias, 0, len(r.ops))
	for a := range r.ops {
		all = append(all, a)
	}
	slices.Sort(all)
	return all
}

// ContextWithRegistry returns a copy of ctx that carries r. Calls with this context take their
// operations from r, unless they have the option [On].
func ContextWithRegistry(ctx context.Context, r *Registry) context.Context {
	return context.WithValue(ctx, registryCtxKey{}, r)
}

// findInRegistry returns the operation with the alias from the registry in ctx, or the default operation if
// alias is empty.
func findInRegistry(ctx context.Context, alias Alias) (*Operation, error) {
	r, _ := ctx.Value(registryCtxKey{}).(*Registry)
	switch {
	case r == nil:
		return nil, configError(alias, "the call has no operation: pass idem.On(op), "+
			"or put a registry into the context with idem.ContextWithRegistry")
	case alias != "":
		return r.Operation(alias)
	case r.defaultOp == nil:
		return nil, configError("", "the registry has no default operation: pass idem.On(op) or idem.Alias(\"…\")")
	}
	return r.defaultOp, nil
}
