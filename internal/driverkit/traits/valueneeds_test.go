package traits_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

type userKey struct{}

// hookedRouting returns the detector of a client whose hooks read contexts.
func hookedRouting(t *testing.T) (*traits.TenantRouting, *testenv.Log) {
	t.Helper()
	lines, log := new(testenv.Log), new(traits.Log)
	log.Adopt(lines.Logger())
	routing := traits.NewTenantRouting("", "idemsql", log)
	routing.Observe(t.Context()).Value(tenantKey{})
	return routing, lines
}

// borrow borrows a connection from a pool whose hook looks for keys.
func borrow(ctx context.Context, routing *traits.TenantRouting, keys ...any) {
	ctx, lookups := routing.ObserveBorrow(ctx)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, key := range keys {
		ctx.Value(key)
	}
	lookups.Borrowed()
}

func TestJobNeedsOnlyTheValuesThatAHookFoundInSomeSuccessfulRequest(t *testing.T) {
	t.Parallel()
	routing, log := hookedRouting(t)
	bare := context.WithoutCancel(t.Context())
	ofTenant, ofUser := context.WithValue(bare, tenantKey{}, "acme"), context.WithValue(bare, userKey{}, "ann")
	want := func(when string, forBare, forTenant, forUser bool) {
		t.Helper()
		got := [...]bool{routing.MayPanicOn(bare), routing.MayPanicOn(ofTenant), routing.MayPanicOn(ofUser)}
		if want := [...]bool{forBare, forTenant, forUser}; got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}

	want("before any request", false, false, false)
	log.WantLines(t, 0)

	request, cancel := context.WithCancel(context.WithValue(ofTenant, driver.TransactionKey{}, "idem's own"))
	defer cancel()
	borrow(request, routing, tenantKey{}, userKey{}, driver.TransactionKey{})
	want("after a tenant's request", true, false, true)

	borrow(ofUser, routing, tenantKey{}, userKey{})
	want("after a user's request", true, false, false)

	for range 100 { // these add nothing, so they must not crowd out the tenant's
		borrow(ofUser, routing, tenantKey{}, userKey{})
	}
	want("after many more", true, false, false)

	routing.Panicked()
	want("after a panic", true, true, true)
	log.WantLines(t, 1, "they wait for Resume", "idemsql.WithPassiveHooks")
}

// fallbackContext has a value for every key that its parent lacks.
type fallbackContext struct {
	context.Context
}

func (c fallbackContext) Value(key any) any {
	if value := c.Context.Value(key); value != nil {
		return value
	}
	return "default"
}

func TestHookMayLookUpANilKey(t *testing.T) {
	t.Parallel()
	routing, _ := hookedRouting(t)
	borrow(fallbackContext{t.Context()}, routing, any(nil))
	if !routing.MayPanicOn(t.Context()) {
		t.Error("a job may start without the value that the hook found")
	}
}
