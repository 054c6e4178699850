package idemsql

import (
	"errors"
	"slices"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

func TestPageHasOnlyRequestedRecordsAndPointsToTheNextOnes(t *testing.T) {
	t.Parallel()
	var (
		link      = driver.Key{Scope: stepLinkScope, ID: "link"}
		nested    = driver.Key{Scope: identity.JoinScope("payments", "eu"), ID: "nested"}
		order     = driver.Key{Scope: "orders", ID: "order"}
		completed = driver.Key{Scope: "payments", ID: "completed"}
		expired   = driver.Key{Scope: "payments", ID: "expired"}
		refund    = driver.Key{Scope: "refunds", ID: "refund"}
	)
	all := []driver.Key{link, nested, order, completed, expired, refund}
	for name, c := range map[string]struct {
		params driver.ListParams
		rows   []driver.Key
		want   []driver.Key
		next   string
	}{
		"an ID":                  {driver.ListParams{Limit: 7, SkipCompleted: true, ID: "order"}, all, []driver.Key{order}, ""},
		"part of an ID":          {driver.ListParams{Limit: 7, SkipCompleted: true, IDPart: "d"}, all, []driver.Key{nested, order, refund}, ""},
		"a state":                {driver.ListParams{Limit: 7, State: driver.StateCompleted}, all, []driver.Key{completed}, ""},
		"a short page":           {driver.ListParams{Limit: 7}, all, []driver.Key{nested, order, completed, refund}, ""},
		"no completed records":   {driver.ListParams{Limit: 6, SkipCompleted: true}, all, []driver.Key{nested, order, refund}, refund.String()},
		"a key space":            {driver.ListParams{Limit: 6, KeySpace: "payments"}, all, []driver.Key{nested, completed}, ""},
		"a gap in the key space": {driver.ListParams{Limit: 3, KeySpace: "payments"}, all[:3], []driver.Key{nested}, driver.Key{Scope: "payments"}.String()},
	} {
		var page stubReply
		for _, k := range c.rows {
			record := stubRecord(driver.StateUncertain, driver.Token{1}, "1000", "0")
			switch k {
			case completed:
				record = stubRecord(driver.StateCompleted, driver.Token{1}, "1000", "0")
			case expired:
				record = stubRecord(driver.StateUncertain, driver.Token{1}, "1", "0")
			}
			page.rows = append(page.rows, stubKeyed(k, record))
		}

		res, err := newStubServer(t, SQLite, stubReplies{stmt.List: page, stmt.ListUncompleted: page}).store.List(t.Context(), c.params)
		var got []driver.Key
		for _, r := range res.Records {
			got = append(got, r.Key)
		}
		if err != nil || !slices.Equal(got, c.want) || res.Next != c.next {
			t.Errorf("%s: got %v, the cursor %q, and %v, want %v and %q", name, got, res.Next, err, c.want, c.next)
		}
	}
}

func TestListAsksTheServerForNoMoreThanItNeeds(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, SQLite, nil)
	testenv.Must(t, testenv.ErrorOf(server.store.List(t.Context(), driver.ListParams{Limit: 1, Scope: "payments", MaxOutcome: 10})))
	args := server.lastArgs(stmt.List)
	if scope, _ := args[param.Scope].([]byte); string(scope) != "payments" || args[param.MaxOutcome] != int64(10) {
		t.Errorf("the page begins at %q and has %v bytes of each outcome, want payments and 10", scope, args[param.MaxOutcome])
	}
}

func TestListUsesTheIndexOfOpenRecordsOnlyIfItExists(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		indexes stubReply
		want    int
		err     error
	}{
		"an index": {stubRow(1), 1, nil}, "no index": {stubRow(0), 0, nil}, "a failure": {stubRow(1).interrupted(), 0, errDiskFull},
	} {
		server := newStubServer(t, SQLite, stubReplies{stmt.HasOpenIndex: c.indexes})
		_, err := server.store.List(t.Context(), driver.ListParams{Limit: 1, SkipCompleted: true})
		if got := len(server.requests(stmt.ListOpen)); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %d uses of the index and %v, want %d and %v", name, got, err, c.want, c.err)
		}
	}
}
