package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

// withNumber returns a copy of a staged record in which the number at index differs.
func withNumber(record []sqldriver.Value, index int, number string) []sqldriver.Value {
	numbers := strings.Split(record[0].(string), " ")
	numbers[index] = number
	return slices.Concat(stagedValues(strings.Join(numbers, " ")), record[1:])
}

// The positions of some numbers in a staged record.
const (
	formatNumber    = 0
	onLapseNumber   = 3
	leaseEndNumber  = 9
	retentionNumber = 11
	tombstoneNumber = 12
)

func TestOutcomeThatChangedNoRowIsNotReportedAsStored(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string][]sqldriver.Value{
		"the key is still claimed": stagedOwnClaim,
		"the state is unknown":     stagedRecord(99, 1, stagedNow-1, stagedNow),
	}, func(t *testing.T, record []sqldriver.Value) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"complete": {{}}, "read": {stagedRow(record)}})
		wantExactly(t, batchables["completion"].send(t.Context(), s, "order"), driver.ErrLost)
	})
}

func TestUnknownOutcomeIsStoredOnceAndOnlyOverAValidClaim(t *testing.T) {
	t.Parallel()
	type completion struct {
		reads    [][]sqldriver.Value
		rewrites []stagedReply

		want         error
		wantRewrites int
		wantAlready  bool
	}
	uncertain := stagedRecord(driver.StateUncertain, 1, stagedNow, stagedNow)
	runStagedCases(t, map[string]completion{
		"a claim":              {reads: [][]sqldriver.Value{stagedOwnClaim, uncertain}, rewrites: []stagedReply{stagedWrite}, wantRewrites: 1},
		"a renewal interferes": {reads: [][]sqldriver.Value{stagedOwnClaim}, rewrites: []stagedReply{{}, stagedWrite}, wantRewrites: 2},
		"a trigger hides the time": {
			reads: [][]sqldriver.Value{stagedOwnClaim, uncertain}, rewrites: []stagedReply{{changed: 1}}, wantRewrites: 1, wantAlready: true,
		},
		"a newer format":  {reads: [][]sqldriver.Value{withNumber(stagedOwnClaim, formatNumber, "2")}, want: driver.ErrNewerFormat},
		"a corrupt claim": {reads: [][]sqldriver.Value{withNumber(stagedOwnClaim, onLapseNumber, "9")}, want: driver.ErrCorrupt},
	}, func(t *testing.T, c completion) {
		t.Helper()
		replies := staging{"rewrite": c.rewrites}
		for _, record := range c.reads {
			replies["read"] = append(replies["read"], stagedRow(record))
		}
		s := newStagedStore(t, MySQL, replies)
		p := stagedCompletion(leasedClaim("order"))
		p.To = driver.StateUncertain
		p.Outcome = nil

		res, err := s.Complete(t.Context(), p)
		if !errors.Is(err, c.want) || s.count("rewrite") != c.wantRewrites {
			t.Fatalf("got %v after %q, want %v after %d writes", err, s.requests(), c.want, c.wantRewrites)
		}
		if err == nil && (!res.CompletedAt.Equal(row.Time(stagedNow)) || res.Already != c.wantAlready) {
			t.Errorf("got %+v, want the time of the write", res)
		}
	})
}

func TestLargeOutcomeOutsideATransactionHasTimeToUpload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"complete": {stagedAfter(wait.ReplyTimeout+2*time.Second, stagedWrite)}})
		s.DB().SetMaxOpenConns(2)
		p := stagedCompletion(leasedClaim("order"))
		p.Outcome = make([]byte, 1<<20)
		wantExactly(t, testenv.ErrorOf(s.Complete(t.Context(), p)))
		s.wantRequests("no sessions", "no close")
	})
}

func TestOnlyTheServerSaysThatAFunctionWroteNothing(t *testing.T) {
	t.Parallel()
	type completion struct {
		reported   int64
		inTx, want bool
	}
	runStagedCases(t, map[string]completion{
		"no write in a transaction": {-stagedNow, true, true},
		"a write in a transaction":  {stagedNow, true, false},
		"no transaction":            {-stagedNow, false, false},
	}, func(t *testing.T, c completion) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"complete": {stagedRow(stagedValues(c.reported))}})
		in := s.db.poolExecutor()
		if c.inTx {
			in = s.db.executorFromContext(s.joined())
		}
		in.scheduledJobCount = 2
		p := stagedCompletion(stagedClaim("order"))
		res, err := in.complete(t.Context(), &p)
		if err != nil || res.WroteNothing != c.want || !res.CompletedAt.Equal(row.Time(stagedNow)) {
			t.Errorf("got %+v and %v, want WroteNothing to be %t", res, err, c.want)
		}
		if own := s.lastArg("complete", stmt.Complete, param.Writes); own != int64(3) {
			t.Errorf("the server was told of %v writes by the store, want the claim and two jobs", own)
		}
	})
}

func TestStepOutlivesItsRetentionUntilItsLinkIsPurged(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]time.Duration{"without a tombstone": 0, "with a tombstone": time.Hour}, func(t *testing.T, tombstone time.Duration) {
		t.Helper()
		s := newStagedStore(t, MySQL, nil)
		step := stagedStep("charge")
		step.Tombstone = tombstone
		wantExactly(t, testenv.ErrorOf(s.Complete(t.Context(), step)))
		s.wantRequests("link", "complete")
		if retention := s.lastArg("complete", stmt.Complete, param.Retention); retention != nil {
			t.Errorf("the step's own retention is %v µs, want none", retention)
		}
	})
}
