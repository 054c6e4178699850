package traits

import (
	"context"
	"testing"
)

// A client may keep the context in which it opened a connection for as long as that lasts.
func TestLookupsAfterTheBorrowingAreNotCollected(t *testing.T) {
	t.Parallel()
	type userKey struct{}
	routing := NewTenantRouting("", "idemsql", nil)
	routing.Observe(t.Context()).Value(userKey{})
	ctx, lookups := routing.ObserveBorrow(context.WithValue(t.Context(), userKey{}, "ann"))
	lookups.Borrowed()
	if got := ctx.Value(userKey{}); got != "ann" || len(lookups.found) > 0 {
		t.Errorf("got the value %v and the keys %v, want ann and none", got, lookups.found)
	}
}
