package traits

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/idem-go/idem/internal/base/opaque"
)

// TenantRouting detects whether a store's client may route requests by tenant, by noticing whether
// the client reads values from its requests' contexts. One of its hooks could use those values to
// choose a schema or a prefix, in which case one key can stand for several records, and calls must
// share neither a batch nor an outcome.
//
// A hook has to look for its value even in a context that lacks it, so one request is enough to
// show what the client does. However, TenantRouting can't tell why a hook looks, so a tracer counts
// too. It's safe for concurrent use, and a nil *TenantRouting reports that the client doesn't
// route.
type TenantRouting struct {
	clientPackage          string // the client's import path
	passiveHooksOptionName string // the name of the option that calls [TenantRouting.Fix]
	log                    *Log

	hooksArePassive     bool
	sawReply            atomic.Bool
	firstContextKeyRead atomic.Pointer[string] // the type of the first key that the client looked up, or nil if there was none
	routingLogged       atomic.Bool

	valueNeeds valueNeeds
}

// NewTenantRouting returns a detector for the client with the given import path, which may be
// empty. Context keys that the client itself declares don't count. driver is the name of the
// package whose WithPassiveHooks option calls [TenantRouting.Fix].
func NewTenantRouting(client, driver string, log *Log) *TenantRouting {
	return &TenantRouting{clientPackage: client, passiveHooksOptionName: driver + ".WithPassiveHooks", log: log}
}

// Fix declares that no hook uses the context to choose a tenant, which turns detection off. Call it
// before using r.
func (r *TenantRouting) Fix() {
	if r != nil {
		r.hooksArePassive = true
	}
}

// Observe returns the context to pass to the client. Call [TenantRouting.Answered] once the client
// responds.
func (r *TenantRouting) Observe(ctx context.Context) context.Context {
	if r == nil || r.hooksArePassive {
		return ctx
	}
	return &lookupTrackingContext{Context: ctx, routing: r}
}

// Answered records that an observed request made it through the client's hooks.
func (r *TenantRouting) Answered() {
	if r != nil && !r.sawReply.Load() {
		r.sawReply.Store(true)
	}
}

// Varies reports whether the client ever read a value from a context. If it didn't, a call can
// share its result with duplicates. The first time that Varies returns true, it logs why.
func (r *TenantRouting) Varies() bool {
	if r == nil || r.firstContextKeyRead.Load() == nil {
		return false
	}
	if !r.routingLogged.Load() && !r.routingLogged.Swap(true) {
		r.log.Logger().Info("idem: a hook of the store's client may select a tenant from the context, so concurrent calls won't share requests",
			slog.String("context_key", *r.firstContextKeyRead.Load()),
			slog.String("hint", "if your hooks only trace, measure, or log, pass "+r.passiveHooksOptionName+" to the store"))
	}
	return true
}

// Fixed reports whether the client is known not to route, either because it finished a request
// without ever reading a value, or because [TenantRouting.Fix] was called. Only then may a request
// be sent with another call's context, as in a batch.
func (r *TenantRouting) Fixed() bool {
	return r == nil || r.hooksArePassive || r.sawReply.Load() && !r.Varies()
}

type lookupTrackingContext struct {
	opaque.Printing
	context.Context //nolint:containedctx // lookupTrackingContext implements context.Context

	routing *TenantRouting
}

// Value implements [context.Context].
func (o *lookupTrackingContext) Value(key any) any {
	if key != cancelContextKey && o.routing.firstContextKeyRead.Load() == nil && !o.routing.isIgnoredContextKey(key) {
		name := fmt.Sprintf("%T", key)
		o.routing.firstContextKeyRead.CompareAndSwap(nil, &name)
	}
	return o.Context.Value(key)
}

// internalPackages read contexts during a request, but not to choose a tenant.
var internalPackages = []string{
	"internal/nettrace",
	"github.com/idem-go/idem/driver",
	"github.com/idem-go/idem/drivers/pgx",
	"github.com/idem-go/idem/drivers/sql",
	"github.com/idem-go/idem/internal/base/wait",
}

func (r *TenantRouting) isIgnoredContextKey(key any) bool {
	if key == nil {
		return false
	}
	path := reflect.TypeOf(key).PkgPath()
	return slices.Contains(internalPackages, path) || r.clientPackage != "" && strings.HasPrefix(path, r.clientPackage)
}

// cancelContextKey is the key that package context looks up whenever a context is derived from a
// cancelable one.
var cancelContextKey = func() any {
	parent, cancelParent := context.WithCancel(context.Background())
	defer cancelParent()

	r := &keyCapturingContext{Context: parent}
	_, cancel := context.WithCancel(r)
	cancel()
	return r.key
}()

type keyCapturingContext struct {
	context.Context //nolint:containedctx // keyCapturingContext implements context.Context

	key any
}

// Value implements [context.Context].
func (r *keyCapturingContext) Value(key any) any {
	r.key = key
	return r.Context.Value(key)
}
