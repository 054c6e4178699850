package idemdynamodb_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/callstate"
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

func TestListOfUnknownOutcomesReadsNoRecordThatCannotBeOne(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	once, windowed, resumable := atMostOnceClaimOf("once"), claimOf("windowed"), claimOf("resumable")
	windowed.Owner = callstate.Owner{Description: "web-1", Window: time.Hour}.String()
	resumable.Input = []byte("input") // with a window, it could become unknown
	claim(t, store, resumable)
	for _, p := range []driver.ClaimParams{once, windowed} {
		claim(t, store, p)
		complete(t, store, driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: []byte("paid"), Retention: day, Format: 1})
	}

	tab.wantRequests(t, "the list", requests{"Scan unknown": 1}, func() error {
		_, err := admin.New(patient(store), nil).List(t.Context(), admin.ListParams{Status: admin.Unknown})
		return err
	})
}
