package idemsql

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// In these tests, the request "rewrite" is the one that blocks a key, by marking its outcome as
// unknown.

func TestKeyIsSettledIfItsFunctionEndsTheTransaction(t *testing.T) {
	t.Parallel()
	type ending struct {
		fn       func(context.Context) error
		replies  staging
		want     []error
		requests []string
	}
	runStagedCases(t, map[string]ending{
		"it commits and succeeds": {
			fn: commitOwnTx, want: []error{driver.ErrUnknown, driver.ErrCommitted}, requests: []string{"COMMIT", "complete"},
		},
		"it commits, and the outcome can't be stored": {
			fn: commitOwnTx, replies: staging{"complete": {stagedFailure}}, want: []error{errTxEndedByFunction, errStagedRequest},
		},
		"it rolls back and succeeds": {fn: rollBackOwnTx, replies: staging{"complete": {{}}}, want: []error{errTxEndedByFunction}},
		"it commits and fails": {
			fn: commitOwnTx, replies: staging{"function": stagedFailedFunction, "read": {stagedRow(stagedOwnClaim)}},
			want: []error{errStagedFunction, driver.ErrCommitted}, requests: []string{"COMMIT", "rewrite"},
		},
		"it rolls back and fails": {
			fn: rollBackOwnTx, replies: staging{"function": stagedFailedFunction},
			want: []error{errStagedFunction}, requests: []string{"no rewrite"},
		},
	}, func(t *testing.T, c ending) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, c.replies)
		_, err := s.call(t.Context(), "order", c.fn)
		wantExactly(t, err, c.want...)
		if errors.Is(err, driver.ErrLost) {
			t.Errorf("got %v, although no other call took the key", err)
		}
		s.wantRequests(c.requests...)
	})
}

func TestKeyIsBlockedOnlyIfWritesMayHaveEscapedItsTransaction(t *testing.T) {
	t.Parallel()
	type ending struct {
		guarded, blockFails bool
		replies             staging
		want                []error
		request             string
	}
	own := stagedRow(stagedOwnClaim)
	aborted := []stagedReply{{err: stateError("25P02")}}
	runStagedCases(t, map[string]ending{
		"an ignored rollback": {
			replies: staging{"complete": aborted, "read": {{}, own}},
			want:    []error{driver.ErrCommitted}, request: "rewrite",
		},
		"an ignored rollback with a guard": {
			guarded: true, replies: staging{"complete": aborted, "read": {{}, own}},
			want: []error{errIgnoredStatementFailure}, request: "no rewrite",
		},
		"an ignored rollback, after which another call completed the key": {
			replies: staging{"complete": aborted, "claim": {stagedWrite, {}}, "read": {{}, stagedRow(stagedOtherOutcome)}},
			want:    []error{driver.ErrCommitted}, request: "no rewrite",
		},
		"an ignored rollback, and the key can't be blocked": {
			blockFails: true, replies: staging{"complete": aborted, "claim": {stagedWrite, {err: driver.ErrUnknown}}},
			want: []error{driver.ErrCommitted}, request: "no rewrite",
		},
		"another failure to store the outcome": {
			replies: staging{"complete": {stagedFailure}, "read": {{}, own}},
			want:    []error{errStagedRequest}, request: "no rewrite",
		},
		"a failure before any rollback": {
			replies: staging{"function": stagedFailedFunction, "read": {{}, own}},
			want:    []error{errStagedFunction}, request: "no rewrite",
		},
		"a failure after a rollback": {
			replies: staging{"function": stagedFailedFunction, "ROLLBACK": {{err: errConstraint}}, "read": {{}, own}},
			want:    []error{errStagedFunction, driver.ErrCommitted}, request: "rewrite",
		},
		"a failure after a rollback, and the key can't be blocked": {
			blockFails: true,
			replies:    staging{"function": stagedFailedFunction, "ROLLBACK": {{err: errConstraint}}, "claim": {stagedWrite, stagedFailure}},
			want:       []error{errStagedFunction, errStagedRequest, driver.ErrCommitted}, request: "no rewrite",
		},
	}, func(t *testing.T, c ending) {
		t.Helper()
		s := newStagedStore(t, SQLite, c.replies)
		s.guardIsIneffective = !c.guarded
		_, err := s.call(t.Context(), "order", nil)
		wantExactly(t, err, c.want...)
		s.wantRequests(c.request)
		if err != nil && strings.Contains(err.Error(), "could not block the key") != c.blockFails {
			t.Errorf("got %q, but blocking the key failed: %t", err, c.blockFails)
		}
		if errors.Is(err, errIgnoredStatementFailure) && !c.guarded {
			t.Errorf("got %q, which says that the writes were rolled back", err)
		}
	})
}

// MySQL reports only how the connection's last statement ended. If that statement found no
// savepoint, it may be the store's own, but only if the function made a call or hit a conflict.
func TestJoinedKeyIsBlockedOnlyIfItsFunctionWentOnAfterARollback(t *testing.T) {
	t.Parallel()
	type ending struct {
		lastError           int64
		fn                  func(context.Context, *stagedStore) error
		stillOpen, inGuard  bool
		claimFails, blocked bool
	}
	const deadlock, noSuchSavepoint = 1213, 1305
	fail := func(context.Context, *stagedStore) error { return errStagedFunction }
	runStagedCases(t, map[string]ending{
		"it stopped at the deadlock":        {lastError: deadlock, fn: fail},
		"it went on":                        {fn: fail, blocked: true},
		"the transaction is still open":     {fn: fail, stillOpen: true},
		"the transaction has a guard":       {fn: fail, inGuard: true},
		"it never ran":                      {claimFails: true},
		"it went on to a missing savepoint": {lastError: noSuchSavepoint, fn: fail, blocked: true},
		"it returned a conflict": {
			lastError: noSuchSavepoint,
			fn:        func(context.Context, *stagedStore) error { return errDeadlock },
		},
		"it made a nested call": {
			lastError: noSuchSavepoint,
			fn: func(ctx context.Context, s *stagedStore) error {
				return errors.Join(testenv.ErrorOf(s.call(ctx, "nested", nil)), errStagedFunction)
			},
		},
		"it enqueued a job": {
			lastError: noSuchSavepoint,
			fn: func(ctx context.Context, s *stagedStore) error {
				return errors.Join(s.schedule(ctx), errStagedFunction)
			},
		},
		"it ignored the deadlock": {
			lastError: deadlock, blocked: true,
			fn: func(_ context.Context, s *stagedStore) error {
				s.stage(staging{"complete": {{err: stateError("25P02")}}})
				return nil
			},
		},
	}, func(t *testing.T, c ending) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{
			"SHOW ERRORS": {stagedRow(stagedValues("Error", c.lastError, "message"))},
			"read":        {stagedRow(stagedOwnClaim)},
		})
		if !c.stillOpen {
			s.stage(staging{"ROLLBACK TO SAVEPOINT idem_0": {stagedFailure}})
		}
		if c.claimFails {
			s.stage(staging{"claim in tx": {stagedFailure, stagedWrite}})
		}
		call := func(ctx context.Context) error {
			return testenv.ErrorOf(s.call(ctx, "order", func(ctx context.Context) error { return c.fn(ctx, s) }))
		}

		var err error
		if c.inGuard {
			_, err = s.call(t.Context(), "outer", call)
		} else {
			err = call(s.joined())
		}
		if err == nil || errors.Is(err, driver.ErrCommitted) != c.blocked {
			t.Errorf("got %v, want an error that matches ErrCommitted only if the key is blocked", err)
		}
		s.wantRequests(stagedOnlyIf(c.blocked, "rewrite"))
	})
}
