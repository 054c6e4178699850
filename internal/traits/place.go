package traits

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
)

// Place detects whether a client may route requests by tenant. It notices if the client reads values from the contexts of its
// requests. A hook of such a client may choose a schema or a prefix by those values, so one key can name several records. Calls
// must then share neither a batch nor an answer.
//
// A hook has to look for its value even in a context that lacks it, so one request shows what the client does. Place
// cannot tell why a hook looks: a tracer counts too. It may be used concurrently, and a nil *Place is fixed.
type Place struct {
	clientPackage          string // the import path of the client
	passiveHooksOptionName string // the name of the option that calls [Place.Fix]
	log                    *Log

	hooksArePassive     bool
	sawReply            atomic.Bool
	firstContextKeyRead atomic.Pointer[string] // the type of the first key that the client has looked for; nil: none
	routingLogged       atomic.Bool
}

// NewPlace returns a Place for a client with the given import path, which may be empty. Keys that the client itself
// declares do not count. driver is the name of the package whose option WithPassiveHooks calls [Place.Fix].
func NewPlace(client, driver string, log *Log) *Place {
	return &Place{clientPackage: client, passiveHooksOptionName: driver + ".WithPassiveHooks", log: log}
}

// Fix records the program's promise that no hook chooses a tenant by the context. Call it before p is used.
func (p *Place) Fix() {
	if p != nil {
		p.hooksArePassive = true
	}
}

// Observe returns the context to give to the client. Call [Place.Answered] when the client has answered.
func (p *Place) Observe(ctx context.Context) context.Context {
	if p == nil || p.hooksArePassive {
		return ctx
	}
	return &lookupTrackingContext{ctx, p}
}

// Answered records that an observed request has passed the hooks of the client.
func (p *Place) Answered() {
	if p != nil && !p.sawReply.Load() {
		p.sawReply.Store(true)
	}
}

// Varies reports whether the client has read a value. A call that has got an answer may share it if Varies is false.
// The first time that it is true, Varies logs why.
func (p *Place) Varies() bool {
	if p == nil || p.firstContextKeyRead.Load() == nil {
		return false
	}
	if !p.routingLogged.Load() && !p.routingLogged.Swap(true) {
		p.log.Logger().Info("idem: a hook of the store's client reads values from contexts, so it may choose a tenant by them, "+
			"and concurrent calls share neither requests nor answers. If the hooks only trace, measure or log, pass "+p.passiveHooksOptionName+" to the store",
			slog.String("context_key", *p.firstContextKeyRead.Load()))
	}
	return true
}

// Fixed reports whether the client has answered a request, and has never read a value, or [Place.Fix] was called. Only then
// may requests be sent with another context than their own.
func (p *Place) Fixed() bool {
	return p == nil || p.hooksArePassive || p.sawReply.Load() && !p.Varies()
}

type lookupTrackingContext struct {
	context.Context //nolint:containedctx // lookupTrackingContext implements context.Context

	place *Place
}

// Value implements [context.Context].
func (o *lookupTrackingContext) Value(key any) any {
	if key != cancelContextKey && o.place.firstContextKeyRead.Load() == nil && !o.place.isIgnoredContextKey(key) {
		name := fmt.Sprintf("%T", key)
		o.place.firstContextKeyRead.CompareAndSwap(nil, &name)
	}
	return o.Context.Value(key)
}

// internalPackages read contexts during a request, but not to choose a tenant.
var internalPackages = []string{
	"internal/nettrace",
	"github.com/idem-go/idem/driver",
	"github.com/idem-go/idem/drivers/pgx",
	"github.com/idem-go/idem/drivers/sql",
	"github.com/idem-go/idem/internal/wait",
}

func (p *Place) isIgnoredContextKey(key any) bool {
	if key == nil {
		return false
	}
	path := reflect.TypeOf(key).PkgPath()
	return slices.Contains(internalPackages, path) || p.clientPackage != "" && strings.HasPrefix(path, p.clientPackage)
}

// cancelContextKey is the key that package context looks up whenever a context is derived from one that can end.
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
