package traits

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/internal/base/opaque"
)

// maxSufficientSets bounds the search for each request, in case a hook makes up new keys.
const maxSufficientSets = 16

// valueNeeds is the evidence on which contexts a client's hooks accept, since a new job's context
// lacks its caller's values.
//
// Simply trying one isn't safe, because if a pool's hook panics, neither pgxpool nor database/sql
// gets that connection back. A hook that only traces or logs has usually done without its values
// long before the first job, when the store was opened or when Resume polled it.
type valueNeeds struct {
	panicked, logged atomic.Bool

	mu         sync.RWMutex
	sufficient [][]any // sets of context keys whose values were enough to borrow a connection
}

// areMet reports whether ctx has all the values of a sufficient set. known is false if no
// borrowing was observed, as on Redis.
func (n *valueNeeds) areMet(ctx context.Context) (met, known bool) {
	n.mu.RLock()
	sets := n.sufficient
	n.mu.RUnlock()
	isMissing := func(key any) bool { return ctx.Value(key) == nil }
	return slices.ContainsFunc(sets, func(keys []any) bool { return !slices.ContainsFunc(keys, isMissing) }), len(sets) > 0
}

// MayPanicOn reports whether a new job's context lacks a value that a hook may require. The first
// time that it returns true, it logs what that means for jobs.
func (r *TenantRouting) MayPanicOn(ctx context.Context) bool {
	n := &r.valueNeeds
	if met, known := n.areMet(ctx); (met || !known) && !n.panicked.Load() {
		return false
	}
	if !n.logged.Swap(true) {
		r.log.Logger().Info("idem: a hook of the store's client may need a value that new jobs lack, so they wait for Resume",
			slog.String("hint", "save the tenant with WithResumeValues, or if your hooks only trace, measure, or log, pass "+
				r.passiveHooksOptionName+" to the store"))
	}
	return true
}

// Panicked records that a request with a new job's context panicked, so that no other job tries.
func (r *TenantRouting) Panicked() { r.valueNeeds.panicked.Store(true) }

// ObserveBorrow returns the context for borrowing a connection from a pool. Call
// [BorrowLookups.Borrowed] if that succeeds.
func (r *TenantRouting) ObserveBorrow(ctx context.Context) (context.Context, *BorrowLookups) {
	if r == nil || r.firstContextKeyRead.Load() == nil {
		return ctx, nil
	}
	if met, _ := r.valueNeeds.areMet(ctx); met {
		return ctx, nil
	}
	l := &BorrowLookups{Context: ctx, routing: r}
	return l, l
}

// BorrowLookups is a context that notes what a pool's hooks find in it. It may be nil.
type BorrowLookups struct {
	opaque.Printing
	context.Context //nolint:containedctx // BorrowLookups implements context.Context

	routing *TenantRouting

	mu    sync.Mutex
	found []any
	ended bool
}

// Value implements [context.Context].
func (l *BorrowLookups) Value(key any) any {
	value := l.Context.Value(key)
	if value == nil || key == cancelContextKey || l.routing.isIgnoredContextKey(key) || isSpanKey(key) {
		return value
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.found = append(l.found, key)
	}
	return value
}

// isSpanKey recognizes OpenTelemetry's span. No hook can require that, because its API returns an empty
// span for a context without one, but a process without Resume may never show it.
func isSpanKey(key any) bool {
	return key != nil && reflect.TypeOf(key).PkgPath() == "go.opentelemetry.io/otel/trace"
}

// Borrowed records that the pool lent a connection. That counts even if no hook looked for a value,
// because one that selects a tenant has to look every time, while a tracer may see only new connections.
func (l *BorrowLookups) Borrowed() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true

	n := &l.routing.valueNeeds
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sufficient = append([][]any{l.found}, n.sufficient[:min(len(n.sufficient), maxSufficientSets-1)]...)
}
