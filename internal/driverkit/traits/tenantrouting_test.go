package traits_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

type tenantKey struct{}

func TestRoutingVariesOnceAHookLooksForAValue(t *testing.T) {
	t.Parallel()
	for _, key := range []any{tenantKey{}, "tenant", new(int), 0} {
		place := traits.NewTenantRouting("example.com/client", "driver", nil)
		place.Observe(t.Context()).Value(key) // the context need not have the value
		place.Answered()
		if !place.Varies() || place.Fixed() {
			t.Errorf("after a look for %T: got Varies %v and Fixed %v, want true and false", key, place.Varies(), place.Fixed())
		}
	}
}

func TestRoutingIsFixedAfterARequestThatOnlyUsesTheStandardLibrary(t *testing.T) {
	t.Parallel()
	place := traits.NewTenantRouting("", "driver", nil)
	ctx, cancel := context.WithTimeout(place.Observe(t.Context()), time.Minute)
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cancel()
	_ = context.Cause(ctx)

	if place.Fixed() {
		t.Error("the place is fixed before a request has been answered")
	}
	place.Answered()
	if place.Varies() || !place.Fixed() {
		t.Errorf("got Varies %v and Fixed %v, want false and true", place.Varies(), place.Fixed())
	}
}

func TestLookingForATransactionOfIdemLeavesTheRoutingFixed(t *testing.T) {
	t.Parallel()
	place := traits.NewTenantRouting("", "driver", nil)
	driver.HideTransactions(place.Observe(t.Context()))
	if place.Varies() {
		t.Error("got a place that varies, want one that does not")
	}
}
