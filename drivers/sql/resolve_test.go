package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

const stagedHour = int64(time.Hour / time.Microsecond)

var stagedUncertain = stagedRecord(driver.StateUncertain, 2, stagedNow-1, stagedNow)

// stagedResolution returns an action on the fence of every staged record.
func stagedResolution(action driver.ResolveAction) driver.ResolveParams {
	p := driver.ResolveParams{Key: leasedClaim("order").Key, Fence: 5, Action: action, Format: 1, Retention: 2 * time.Hour}
	if action == driver.ResolveCompleted {
		p.Outcome = []byte("paid")
	}
	return p
}

func TestResolutionWritesOnlyWhatItsActionCallsFor(t *testing.T) {
	t.Parallel()
	type resolution struct {
		action  driver.ResolveAction
		record  []sqldriver.Value
		replies staging

		applied  bool
		want     error
		requests []string
	}
	expired := stagedRecord(driver.StateCompleted, 2, stagedNow-2*stagedHour, stagedNow)
	forgotten := withNumber(stagedRecord(driver.StateReleased, 0, stagedNow-1, stagedNow), retentionNumber, "0")
	runStagedCases(t, map[string]resolution{
		"forgetting a key": {action: driver.ResolveForget, record: stagedOtherOutcome, applied: true, requests: []string{"rewrite", "links"}},
		"forgetting a key that its erase task names": {
			action: driver.ResolveForget, record: withNumber(stagedOtherOutcome, tombstoneNumber, "3600000000"),
			applied: true, requests: []string{"rewrite", "UPDATE keys"},
		},
		"forgetting a key that was just claimed": {
			action: driver.ResolveForget, replies: staging{"read": {stagedRow(stagedUncertain), stagedRow(stagedOwnClaim)}, "rewrite": {{}}},
			requests: []string{"read", "rewrite", "read", "no links"},
		},
		"forgetting a key that keeps changing": {
			action: driver.ResolveForget, record: stagedUncertain, replies: staging{"rewrite": {{}}},
			want: driver.ErrConflict, requests: []string{"no links"},
		},
		"forgetting a key whose write fails": {
			action: driver.ResolveForget, record: stagedUncertain, replies: staging{"rewrite": {{insertID: stagedNow, insertIDErr: errStagedRequest}}},
			want: errStagedRequest, requests: []string{"no links"},
		},
		"forgetting a key again, to erase its steps": {action: driver.ResolveForget, record: forgotten, requests: []string{"links", "no rewrite"}},
		"erasing an outcome that hasn't expired":     {action: driver.ResolveErase, record: stagedOtherOutcome, requests: []string{"no UPDATE keys"}},
		"erasing an expired outcome":                 {action: driver.ResolveErase, record: expired, applied: true, requests: []string{"UPDATE keys"}},
		"an action that doesn't apply":               {action: driver.ResolveNotRun, record: stagedOtherOutcome, requests: []string{"no UPDATE keys", "no rewrite"}},
		"retaining what is already kept longer": {
			action: driver.ResolveRetain, record: withNumber(stagedOtherOutcome, retentionNumber, ""), applied: true, requests: []string{"no rewrite"},
		},
		"discarding a record that changed": {
			action: driver.ResolveDiscard, record: stagedCorrupt, replies: staging{"discard": {{}}}, want: driver.ErrConflict,
		},
		"discarding without a row count": {
			action: driver.ResolveDiscard, record: stagedCorrupt, replies: staging{"discard": {{changedErr: errStagedRequest}}}, want: errStagedRequest,
		},
	}, func(t *testing.T, c resolution) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(c.record)}})
		s.stage(c.replies)
		if res, err := s.Resolve(t.Context(), stagedResolution(c.action)); res.Applied != c.applied || !errors.Is(err, c.want) {
			t.Errorf("got %+v and %v, want applied: %t, and %v", res, err, c.applied, c.want)
		}
		s.wantRequests(c.requests...)
	})
}

func TestResolutionIsNotResentAfterItsReplyIsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(stagedUncertain)}, "rewrite": {{err: io.EOF}, stagedWrite}})
		wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), stagedResolution(driver.ResolveNotRun))), io.EOF)
	})
}

func TestResolutionIsRepeatedIfAnotherWriterBlockedIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(stagedUncertain)}, "rewrite": {{err: errDeadlock}, stagedWrite}})
		p := stagedResolution(driver.ResolveNotRun)
		p.Tombstone = time.Hour // only an outcome needs an erase task
		wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), p)))
		s.wantRequests("rewrite", "rewrite", "no link")
	})
}

func TestSuppliedOutcomeThatTheDatabaseCannotHoldIsTooLarge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(stagedUncertain)}})
		s.db.maxOutcome = 3
		wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), stagedResolution(driver.ResolveCompleted))), driver.ErrTooLarge)
	})
}

// An outcome that expires between the read and the write must not come back to life, because a new
// call may already have been told that the key expired.
func TestResolutionTakesEffectOnlyWhileItsActionApplies(t *testing.T) {
	t.Parallel()
	type bounds struct {
		action driver.ResolveAction
		record []sqldriver.Value

		wantUntil, wantFormat int64
	}
	const expiry = stagedNow - 1 + stagedHour
	runStagedCases(t, map[string]bounds{
		"retaining":   {driver.ResolveRetain, stagedOtherOutcome, expiry, 1},
		"reconciling": {driver.ResolveNotRun, stagedUncertain, expiry, 2},
		"forgetting":  {driver.ResolveForget, stagedOtherOutcome, row.Forever, 2},
	}, func(t *testing.T, c bounds) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(c.record)}})
		p := stagedResolution(c.action)
		p.Format = 2
		wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), p)))
		until, format := s.lastArg("rewrite", stmt.Rewrite, param.Until), s.lastArg("rewrite", stmt.Rewrite, param.Format)
		if until != c.wantUntil || format != c.wantFormat {
			t.Errorf("the write has format %v and applies until %v, want %d and %d", format, until, c.wantFormat, c.wantUntil)
		}
	})
}

// Either of the two columns may be the damaged one.
func TestCorruptRecordIsDiscardedByItsTokenOrItsFence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"read": {stagedRow(stagedCorrupt)}, "discard": {stagedWrite}})
		wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), stagedResolution(driver.ResolveDiscard))))
		token, _ := s.lastArg("discard", stmt.Discard, param.Token).([]byte)
		if fence := s.lastArg("discard", stmt.Discard, param.Fence); !strings.HasPrefix(string(token), "\x02") || fence != int64(5) {
			t.Errorf("got the token %x and the fence %v, want the record's", token, fence)
		}
	})
}
