package idemsql

import (
	sqldriver "database/sql/driver"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

const stagedReadOfKeys = "SELECT keys" + dialect.AllRows

// stagedLink returns the row that links a stagedStep to its parent.
func (s *stagedStore) stagedLink(step string) []sqldriver.Value {
	p := stagedStep(step)
	link := s.db.poolExecutor().linkArgsOfStep(&p)
	return slices.Concat(stagedValues(link[param.Scope], link[param.ID]), stagedOtherOutcome[:4], stagedValues(link[param.Outcome]))
}

func stagedNumbersOf(id string, record []sqldriver.Value) []sqldriver.Value {
	return stagedValues(leasedClaim(id).Key.Scope, id, record[0])
}

func stagedRowsOf(rows ...[]sqldriver.Value) []stagedReply {
	return []stagedReply{{row: rows[0], moreRows: rows[1:]}}
}

func TestStepCountsAsFinishedOnlyWithAnIntactLinkAndAnOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		misplaced := s.stagedLink("misplaced")
		misplaced[1] = []byte("another generation")
		foreign := s.stagedLink("foreign")
		foreign[0] = []byte("payments")
		s.stage(staging{
			"links": stagedRowsOf(s.stagedLink("finished"), s.stagedLink("running"), s.stagedLink("missing"), misplaced, foreign),
			stagedReadOfKeys: stagedRowsOf(
				stagedNumbersOf("finished", stagedOtherOutcome), stagedNumbersOf("running", stagedOwnClaim),
				stagedNumbersOf("misplaced", stagedOtherOutcome), stagedNumbersOf("foreign", stagedOtherOutcome),
			),
		})
		res, err := s.Steps(t.Context(), driver.StepsParams{Key: leasedClaim("parent").Key, Generation: 5})
		if err != nil || len(res.Steps) != 1 || res.Steps[0].Name != "finished" {
			t.Errorf("got %+v and %v, want only the finished step", res.Steps, err)
		}
	})
}

func TestStepsAreNotListedIfTheirRecordsCannotBeRead(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]staging{
		"no connection":                {"connect": {{}, stagedFailure}},
		"a row that cannot be scanned": {stagedReadOfKeys: {stagedRow(stagedValues("too few columns"))}},
	}, func(t *testing.T, replies staging) {
		t.Helper()
		s := newStagedStore(t, MySQL, replies)
		s.DB().SetMaxIdleConns(0)
		s.stage(staging{"links": stagedRowsOf(s.stagedLink("charge"))})
		if res, err := s.Steps(t.Context(), driver.StepsParams{Key: leasedClaim("parent").Key, Generation: 5}); err == nil {
			t.Errorf("got %+v, want an error", res)
		}
	})
}

func TestClaimLooksForStepsWithoutTakingItsTransactionsSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.stage(staging{"lock links": stagedRowsOf(s.stagedLink("charge"))})
		in := s.db.executorFromContext(s.joined()).withoutSnapshotReads()
		wantExactly(t, testenv.ErrorOf(in.finishedSteps(t.Context(), leasedClaim("parent").Key, 5)))
		s.wantRequests("lock links", stagedReadOfKeys+dialect.WithSharedLock, "no links")
	})
}

func TestPurgeReportsALookupOfLinksThatBreaksMidway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.stage(staging{"due links": stagedRowsOf(s.stagedLink("charge"), stagedValues(struct{}{}))})
		if _, _, err := s.db.poolExecutor().purgeDueSteps(t.Context(), 0, 10); err == nil {
			t.Error("got no error, want that of the second row")
		}
		s.wantRequests("no DELETE keys")
	})
}
