package admin

import (
	"context"
	"testing"

	"github.com/idem-go/idem/driver"
)

// oneUnknown is a store that can only list its one record.
type oneUnknown struct{ driver.Driver }

func (oneUnknown) Capabilities() driver.Capabilities { return driver.Capabilities{} }

func (oneUnknown) List(context.Context, driver.ListParams) (driver.ListResult, error) {
	return driver.ListResult{Records: []driver.Record{{Key: driver.Key{Scope: "payments", ID: "k"}, State: driver.StateUncertain}}}, nil
}

// The keys of a whole store may not fit in memory.
func TestListRemembersKeysOnlyIfItMayHaveToSearchTheRest(t *testing.T) {
	t.Parallel()
	for p, want := range map[ListParams]int{{}: 0, {Scan: ScanAll}: 0, {Scan: ScanAll, SearchesRest: true}: 0, {SearchesRest: true}: 1} {
		if page, err := New(oneUnknown{}, nil).List(t.Context(), p); err != nil || len(page.listed) != want {
			t.Errorf("%+v: got %d keys and %v, want %d", p, len(page.listed), err, want)
		}
	}
}
