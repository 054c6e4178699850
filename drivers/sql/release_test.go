package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"slices"
	"testing"

	"github.com/idem-go/idem/driver"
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
