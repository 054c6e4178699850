package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/testenv"
)

// statementsSince returns the requests after the first n, except for connecting and preparing.
func (s *stagedStore) statementsSince(n int) []string {
	return slices.DeleteFunc(s.requests()[n:], func(name string) bool { return name == "connect" || strings.HasPrefix(name, "prepare ") })
}

func TestClaimSendsOnlyTheStatementsThatItNeeds(t *testing.T) {
	t.Parallel()
	type claim struct {
		kind      Dialect
		readFirst bool
		inStreak  bool
		replies   staging

		want           driver.Decision
		wantStatements []string
	}
	released := stagedRow(stagedRecord(driver.StateReleased, 2, stagedNow-1, stagedNow))
	runStagedCases(t, map[string]claim{
		"a new key": {kind: MySQL, want: driver.DecisionClaimed, wantStatements: []string{"claim"}},
		"a new key, reading first": {
			kind: MySQL, readFirst: true, inStreak: true, want: driver.DecisionClaimed, wantStatements: []string{"read", "claim"},
		},
		"a replay, reading first": {
			kind: MySQL, readFirst: true, replies: staging{"read": {stagedRow(stagedOtherOutcome)}},
			want: driver.DecisionCompleted, wantStatements: []string{"read"},
		},
		"a released key, reading first": {
			kind: MySQL, readFirst: true, replies: staging{"read": {released}},
			want: driver.DecisionClaimed, wantStatements: []string{"read", "take over"},
		},
		"a failed first read": {kind: MySQL, readFirst: true, replies: staging{"read": {stagedFailure}}, wantStatements: []string{"read"}},
		"a full disk during a streak": {
			kind: MySQL, inStreak: true, replies: staging{"replay": {{err: errDiskFull}}}, wantStatements: []string{"replay"},
		},
		"a replay on PostgreSQL": {
			kind: PostgreSQL, readFirst: true, replies: staging{"claim": {stagedRow(stagedValues(int64(stmt.RecordExists)), stagedOtherOutcome)}},
			want: driver.DecisionCompleted, wantStatements: []string{"claim"},
		},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newStagedStore(t, c.kind, c.replies)
		s.db.config.readFirst = c.readFirst
		if c.inStreak {
			s.dispatcher.replayStreak.replays.Store(replayStreakThreshold)
		}
		res, err := s.Claim(t.Context(), leasedClaim("order"))
		if sent := s.statementsSince(0); res.Decision != c.want || (err != nil) != (c.want == undecided) || !slices.Equal(sent, c.wantStatements) {
			t.Errorf("got %v and %v after %q, want %v after %q", res.Decision, err, sent, c.want, c.wantStatements)
		}
	})
}

func TestClaimsOnlyReadAfterAStreakOfReplays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"claim": {{}}, "read": {stagedRow(stagedOtherOutcome)}, "replay": {stagedRow(stagedOtherOutcome)}}, WithSweep(1))
		for range replayStreakThreshold + 3 {
			wantExactly(t, batchables["claim"].send(t.Context(), s, "order"))
		}
		s.settle()
		if s.count("claim") != replayStreakThreshold || s.count("replay") != 3 || s.count("sweep") != 0 {
			t.Errorf("got %q, want %d claims, three reads, and no sweep", s.requests(), replayStreakThreshold)
		}
	})
}

func TestKeyThatRunsForOneTenantIsNotInFlightForAnother(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]driver.Decision{"one table": driver.DecisionInFlight, "tenants": driver.DecisionClaimed}, func(t *testing.T, want driver.Decision) {
		t.Helper()
		s := newStagedStore(t, MySQL, nil)
		s.DB().SetMaxOpenConns(2)
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", func(context.Context) error {
			if want == driver.DecisionClaimed {
				s.routeByTenant()
			}
			res, err := s.Claim(t.Context(), leasedClaim("order"))
			if res.Decision != want {
				t.Errorf("got %v, want %v", res.Decision, want)
			}
			return err
		})))
	})
}

func TestClaimInATransactionIsGrantedOnlyWithItsKeysLock(t *testing.T) {
	t.Parallel()
	type claim struct {
		kind    Dialect
		replies staging
		want    driver.Decision
		wantErr error
	}
	locked := stagedReply{insertID: stmt.LockedElsewhere}
	released := stagedRecord(driver.StateReleased, 2, stagedNow-1, stagedNow)
	withStatus := func(status int64, record []sqldriver.Value) []stagedReply {
		return []stagedReply{stagedRow(stagedValues(status), record)}
	}
	runStagedCases(t, map[string]claim{
		"a released key that's locked": {
			kind: PostgreSQL, want: driver.DecisionInFlight,
			replies: staging{"claim in tx": {stagedRefusal(released)}, "read in tx": withStatus(stmt.LockedElsewhere, stagedNoRecord)},
		},
		"a stored outcome": {
			kind: PostgreSQL, want: driver.DecisionCompleted,
			replies: staging{"claim in tx": {stagedRefusal(stagedOtherOutcome)}, "read in tx": {stagedFailure}},
		},
		"a corrupt record": {
			kind: PostgreSQL, wantErr: driver.ErrCorrupt,
			replies: staging{"claim in tx": {stagedRefusal(stagedCorrupt)}, "read in tx": withStatus(stmt.LockedElsewhere, stagedNoRecord)},
		},
		"a locked key": {kind: MySQL, want: driver.DecisionInFlight, replies: staging{"claim in tx": {locked}}},
		"a new row whose counter is 1": {
			kind: MySQL, want: driver.DecisionClaimed,
			replies: staging{"claim in tx": {{insertID: 1, changed: 1}}, "read in tx": withStatus(stmt.RecordExists, stagedOwnClaim)},
		},
		"no insert ID": {kind: MySQL, wantErr: errStagedRequest, replies: staging{"claim in tx": {{insertIDErr: errStagedRequest}}}},
		"no row count": {
			kind: MySQL, wantErr: errStagedRequest,
			replies: staging{"claim in tx": {{insertID: stagedNow, changed: 1, changedErr: errStagedRequest}}},
		},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newStagedStore(t, c.kind, c.replies)
		res, err := s.call(t.Context(), "order", nil)
		if res.Claim.Decision != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("got %v and %v, want %v and %v", res.Claim.Decision, err, c.want, c.wantErr)
		}
		s.wantRequests(stagedOnlyIf(c.want == driver.DecisionClaimed, "function"), "no read unless written")
	})
}

func TestJoinedClaimThatWasGrantedReadsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		wantExactly(t, testenv.ErrorOf(s.call(s.joined(), "order", nil)))
		s.wantRequests("claim in tx", "function", "no read unless written", "no read in tx", "no read")
	})
}

func TestReadBeforeAClaimIsRepeatedIfAnotherWriterBlockedIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, SQLite, staging{"read": {{err: errDeadlock}, stagedRow(stagedOtherOutcome)}})
		if res, err := s.Claim(t.Context(), leasedClaim("order")); err != nil || res.Decision != driver.DecisionCompleted {
			t.Errorf("got %v and %v, want the stored outcome", res.Decision, err)
		}
	})
}
