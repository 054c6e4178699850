package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"slices"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

func TestReleaseSucceedsOnlyOnceItsWriteTookEffect(t *testing.T) {
	t.Parallel()
	type release struct {
		record   []sqldriver.Value
		rewrites []stagedReply

		want         error
		wantRewrites int
	}
	withInput := slices.Concat(stagedOwnClaim[:4], stagedValues([]byte("input")))
	runStagedCases(t, map[string]release{
		"a claim with an input":     {withInput, []stagedReply{stagedWrite}, nil, 1},
		"a renewal interferes":      {withInput, []stagedReply{{}, stagedWrite}, nil, 2},
		"the record keeps changing": {withInput, []stagedReply{{}}, driver.ErrConflict, maxRecordChangeRetries},
		"a claim without an input":  {stagedOwnClaim, []stagedReply{stagedWrite}, driver.ErrLost, 0},
	}, func(t *testing.T, c release) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(c.record)}, "rewrite": c.rewrites})
		p := leasedClaim("order")
		_, err := s.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
		if !errors.Is(err, c.want) || s.count("rewrite") != c.wantRewrites {
			t.Errorf("got %v after %q, want %v after %d writes", err, s.requests(), c.want, c.wantRewrites)
		}
	})
}

func TestReleaseMarksAnOwnerThatItKeeps(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"kept": true, "dropped": false}, func(t *testing.T, keep bool) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"release claim": {stagedWrite}})
		p := driver.ReleaseParams{Key: leasedClaim("order").Key, Token: driver.Token{1}, KeepOwner: keep}
		wantExactly(t, testenv.ErrorOf(s.Release(t.Context(), p)))
		if got, _ := s.lastArg("release claim", stmt.Release, param.Marks).(int64); (got != 0) != keep {
			t.Errorf("got the marks %d", got)
		}
	})
}
