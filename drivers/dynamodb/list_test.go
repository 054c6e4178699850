package idemdynamodb_test

import (
	"testing"

	"github.com/idem-go/idem/driver"
)

func TestListLeavesOutOtherScopesAndExpiredRecords(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	tab.stopClock()
	store := tab.open(t)
	storeOutcome(t, store, "expired")
	tab.advance(30 * day)
	wanted, other := claimOf("wanted"), claimOf("other")
	other.Key.Scope += "-other"
	claim(t, store, wanted)
	claim(t, store, other)

	res, err := store.List(t.Context(), driver.ListParams{Scope: wanted.Key.Scope, Limit: 10})
	if err != nil || len(res.Records) != 1 || res.Records[0].Key != wanted.Key {
		t.Errorf("got %+v and %v, want only %v", res.Records, err, wanted.Key)
	}
}
