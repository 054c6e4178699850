package idemsql

import (
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/format/identity"
)

func TestSearchContinuesInWindowsOnlyIfItsScanExceedsTheStatementTimeout(t *testing.T) {
	t.Parallel()
	order := driver.Key{Scope: "payments", ID: "order"}
	var window stubReply
	window.rows = append(window.rows, stubKeyed(order, stubRecord(driver.StateUncertain, driver.Token{1}, "1000", "0")))

	const insufficientPrivilege = "42501"
	for state, wantFound := range map[stateError]bool{queryCanceled: true, insufficientPrivilege: false} {
		server := newStubServer(t, PostgreSQL, stubReplies{stmt.IsSmall: stubRow(int64(1)), stmt.ScanByID: {err: state}, stmt.ListByID: window})
		res, err := server.store.List(t.Context(), driver.ListParams{Limit: 2, ID: order.ID})
		if found := err == nil && len(res.Records) == 1; found != wantFound {
			t.Errorf("after the SQLSTATE %s, got %v and %v; want the record: %v", state, res.Records, err, wantFound)
		}
	}
}

func TestWholeTableIsScannedOnlyForTheFirstPage(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, PostgreSQL, stubReplies{stmt.IsSmall: stubRow(int64(1)), stmt.ScanByID: {err: errDiskFull}})
	later := driver.ListParams{Limit: 2, ID: "order", After: driver.Key{Scope: "payments", ID: "a"}.String()}
	if _, err := server.store.List(t.Context(), later); err != nil || len(server.requests(stmt.ListByID)) != 1 {
		t.Errorf("got %v, want a search in one window", err)
	}
}

// The timeout aborted the transaction, so a second query would only hide the cause.
func TestSearchInATransactionReportsItsStatementTimeout(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, PostgreSQL, stubReplies{stmt.IsSmall: stubRow(int64(1)), stmt.ScanByID: {err: stateError(queryCanceled)}})
	if _, err := server.store.List(server.begin(t), driver.ListParams{Limit: 2, ID: "order"}); !errors.Is(err, stateError(queryCanceled)) {
		t.Errorf("got %v, want the timeout", err)
	}
}

func TestServerSearchesForFailedJobsInTheWholeTableUnlessAScopeNarrowsIt(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string]stmt.ID{"": stmt.ScanFailedJobs, "emails": stmt.ListFailedJobs} {
		server := newStubServer(t, PostgreSQL, stubReplies{stmt.IsSmall: stubRow(int64(1))})
		_, err := server.store.List(t.Context(), driver.ListParams{Limit: 2, FailedJobs: true, Scope: scope})
		if wanted, _ := server.lastArgs(want)[param.Wanted].([]byte); err != nil || string(wanted) != identity.JobScopePart {
			t.Errorf("in the scope %q: got %v and a search for %q", scope, err, wanted)
		}
	}
}

func TestWindowThatExceedsTheStatementTimeoutIsNotReadAgain(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, PostgreSQL, stubReplies{stmt.ListByID: {err: stateError(queryCanceled)}})
	_, err := server.store.List(t.Context(), driver.ListParams{Limit: 2, ID: "order", Scope: "payments"})
	if sent := len(server.requests(stmt.ListByID)); !errors.Is(err, stateError(queryCanceled)) || sent != 1 {
		t.Errorf("got %v after %d queries, want the timeout after one", err, sent)
	}
}
