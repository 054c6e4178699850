package idemmongo_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestListLeavesOutAnExpiredRecordThatIsNotYetDeleted(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	claim := claimOf("key")
	testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), claim)))
	completion := completionOf(claim)
	completion.Retention = time.Millisecond
	testenv.Must(t, testenv.ErrorOf(a.store.Complete(t.Context(), completion)))
	time.Sleep(5 * time.Millisecond) // the server rounds its clock

	if records, _ := listAll(t, a.store, driver.ListParams{Limit: 10}); len(records) != 0 {
		t.Errorf("got %+v, want no records", records)
	}
}
