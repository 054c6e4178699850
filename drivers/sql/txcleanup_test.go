package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/testenv"
)

// A session whose transaction may still be open holds the key's lock, and its next user could
// commit the function's writes. Stopping MySQL's guard would commit them too.
func TestConnectionIsReusedOnlyIfItsSessionIsKnownToBeClean(t *testing.T) {
	t.Parallel()
	type ending struct {
		kind     Dialect
		replies  staging
		fn       func(context.Context) error
		want     []error
		requests []string
	}
	const errUnknownStatement = stateError("26000")
	runStagedCases(t, map[string]ending{
		"a commit": {
			kind:     PostgreSQL,
			requests: []string{"BEGIN", "claim in tx", "function", "public.complete", "COMMIT", "no close", "no kill session"},
		},
		"a guarded commit": {
			kind: MySQL,
			requests: []string{
				"start guard", "BEGIN", "tell guard", "claim in tx", "arm guard", "function", "complete", "allow commit", "COMMIT",
				"stop guard", "no close", "no kill session",
			},
		},
		"a rejected commit": {
			kind: PostgreSQL, replies: staging{"COMMIT": {{err: errConstraint}}},
			want: []error{errConstraint}, requests: []string{"no close", "no kill session"},
		},
		"a rejected commit on MySQL": {
			kind: MySQL, replies: staging{"COMMIT": {{err: errConstraint}}},
			want: []error{errConstraint}, requests: []string{"close", "kill session", "no stop guard"},
		},
		"a commit without a reply": {
			kind: PostgreSQL, replies: staging{"COMMIT": {stagedFailure}},
			want: []error{errStagedRequest, driver.ErrUnknown}, requests: []string{"close", "kill session"},
		},
		"a rollback": {
			kind: PostgreSQL, replies: staging{"function": stagedFailedFunction},
			want: []error{errStagedFunction}, requests: []string{"ROLLBACK", "no close", "no kill session"},
		},
		"a rollback by the function": {
			kind: PostgreSQL, replies: staging{"function": stagedFailedFunction}, fn: rollBackOwnTx,
			want: []error{errStagedFunction}, requests: []string{"no close", "no kill session"},
		},
		"a failed rollback": {
			kind: PostgreSQL, replies: staging{"function": stagedFailedFunction, "ROLLBACK": {stagedFailure}},
			want: []error{errStagedFunction}, requests: []string{"close", "kill session"},
		},
		"a failed rollback on MySQL": {
			kind: MySQL, replies: staging{"function": stagedFailedFunction, "ROLLBACK": {stagedFailure}},
			want: []error{errStagedFunction}, requests: []string{"close", "kill session", "no stop guard"},
		},
		"a rollback that SQLite already did": {
			kind: SQLite, replies: staging{"function": stagedFailedFunction, "ROLLBACK": {stagedFailure}},
			want: []error{errStagedFunction}, requests: []string{"stop guard", "no close"},
		},
		"a rollback on a session without its statements": {
			kind: PostgreSQL, replies: staging{"claim in tx": {{err: errUnknownStatement}}},
			want: []error{errUnknownStatement}, requests: []string{"ROLLBACK", "close", "no kill session"},
		},
		"a failed preparation": {
			kind: PostgreSQL, replies: staging{"prepare take over": {stagedFailure}},
			want: []error{errStagedRequest}, requests: []string{"no BEGIN"},
		},
		"a guard that can't start": {
			kind: MySQL, replies: staging{"start guard": {stagedFailure}},
			want: []error{errStagedRequest}, requests: []string{"close", "no BEGIN"},
		},
		"a guard that fails after BEGIN": {
			kind: SQLite, replies: staging{"tell guard": {stagedFailure}},
			want: []error{errStagedRequest}, requests: []string{"ROLLBACK", "stop guard", "no function"},
		},
		"a guard that can't be armed": {
			kind: MySQL, replies: staging{"arm guard": {stagedFailure}},
			want: []error{errStagedRequest}, requests: []string{"ROLLBACK", "stop guard", "no function", "no claim"},
		},
		"a guard that can't stop": {
			kind: MySQL, replies: staging{"stop guard": {stagedFailure}},
			requests: []string{"COMMIT", "close", "kill session"},
		},
	}, func(t *testing.T, c ending) {
		t.Helper()
		s := newStagedStore(t, c.kind, c.replies)
		res, err := s.call(t.Context(), "order", c.fn)
		wantExactly(t, err, c.want...)
		if err != nil && res.Complete.WroteNothing {
			t.Error("a call that failed is blamed for writing nothing")
		}
		s.settle()
		s.wantRequests(c.requests...)
	})
}

func TestTransactionOnAClusterNodeRestoresItsSessionsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.db.clusterSyncSetting = &sqlconn.Setting{On: "wait for nodes", Off: "stop waiting"}
		testenv.Must(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)))
		s.wantRequests("wait for nodes", "BEGIN", "COMMIT", "stop waiting", "no close")
	})
}

func TestCallStopsWaitingForBeginAtItsDeadline(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]Dialect{"in this process": SQLite, "on a server": PostgreSQL}, func(t *testing.T, kind Dialect) {
		t.Helper()
		clientGaveUp := make(chan time.Time, 1)
		s := newStagedStore(t, kind, staging{"BEGIN": {{err: context.Canceled, first: func(ctx context.Context) {
			<-ctx.Done()
			clientGaveUp <- time.Now()
		}}}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		deadline, _ := ctx.Deadline()

		wantExactly(t, testenv.ErrorOf(s.call(ctx, "order", nil)), context.DeadlineExceeded)
		if late := time.Since(deadline); late != 0 {
			t.Errorf("the call returned %v after its deadline", late)
		}
		// On a server, only the watchdog may cancel a request, after a grace period.
		if late := (<-clientGaveUp).Sub(deadline); (late == 0) != (kind == SQLite) {
			t.Errorf("the client was canceled %v after the deadline", late)
		}
	})
}

// database/sql rolls back a canceled transaction, and then reports it like one that the function
// ended.
func TestCompletionOnSQLiteGivesUpAfterALeaseWithoutBlamingTheFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rolledBack := stagedHang
		rolledBack.err = sql.ErrTxDone
		s := newStagedStore(t, SQLite, staging{"complete": {rolledBack, stagedWrite}})
		began := time.Now()
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)), sql.ErrTxDone)
		if waited := time.Since(began); waited != time.Minute {
			t.Errorf("the call took %v, want its lease of a minute", waited)
		}
	})
}

// Canceling a COMMIT can expose a transaction that no standby has.
func TestCommitOnAServerMayOutlastTheLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{
			"public.complete": {stagedAfter(4*time.Second, stagedWrite)},
			"COMMIT":          {stagedAfter(4*time.Second, stagedReply{})},
		})
		p := stagedClaim("order")
		p.Lease = time.Second
		wantExactly(t, testenv.ErrorOf(s.callWithOutcome(t.Context(), p, stagedCompletion(p))))
	})
}

func TestLargeOutcomeInATransactionHasTimeToUpload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"public.complete": {stagedAfter(20*time.Second, stagedWrite)}})
		p := stagedClaim("order")
		large := stagedCompletion(p)
		large.Outcome = make([]byte, 1<<20)
		wantExactly(t, testenv.ErrorOf(s.callWithOutcome(t.Context(), p, large)))
	})
}

func TestBeginFailsIfItsCallerGaveUpInTheMeantime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := newStagedStore(t, MySQL, staging{"tell guard": {{first: func(context.Context) { cancel() }}}})
		o, err := s.db.newTx(ctx, &s.db.pool)
		testenv.Must(t, err)
		defer o.end()
		wantExactly(t, o.begin(ctx), context.Canceled)
	})
}

// rollbackSpy shows the context of its rollback, which database/sql ignores.
type rollbackSpy struct {
	nativesql.Tx

	store *stagedStore
}

func (tx rollbackSpy) Rollback(ctx context.Context) error {
	tx.store.replyTo(ctx, "rollback")
	return tx.Tx.Rollback(ctx)
}

// Each timeout that keeps running holds on to its call's memory.
func TestCallLeavesNoTimeoutRunning(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]func(context.Context, *stagedStore) error{
		"the function commits": func(ctx context.Context, _ *stagedStore) error { return commitOwnTx(ctx) },
		"the function commits and fails": func(ctx context.Context, _ *stagedStore) error {
			return errors.Join(commitOwnTx(ctx), errStagedFunction)
		},
		"its writes escape": func(ctx context.Context, s *stagedStore) error {
			o := txFromContext(ctx, driver.TransactionKey{}).begunBy
			o.tx = rollbackSpy{o.tx, s}
			s.guardIsIneffective = true
			s.stage(staging{"ROLLBACK": {stagedFailure}})
			return errStagedFunction
		},
	}, func(t *testing.T, fn func(context.Context, *stagedStore) error) {
		t.Helper()
		s := newStagedStore(t, SQLite, nil)
		inOtherDatabase := newStagedStore(t, SQLite, nil).joined() // this limits the wait for a connection
		if _, err := s.call(inOtherDatabase, "order", func(ctx context.Context) error { return fn(ctx, s) }); err == nil {
			t.Error("the call succeeded")
		}
		for i, name := range s.requests() {
			if _, limited := s.contexts[i].Deadline(); limited && s.contexts[i].Err() == nil {
				t.Errorf("the timeout of the request %q is still running", name)
			}
		}
	})
}

// A timer that keeps running would hold on to each call's memory for a whole lease.
func TestCommitOnSQLiteStopsItsTimeLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, SQLite, nil)
		var o *storeTx
		// Releasing the connection would cancel it too, so keep the call from doing that.
		s.stage(staging{"COMMIT": {{first: func(context.Context) { o.ended = true }}}})
		_, err := s.call(t.Context(), "order", func(ctx context.Context) error {
			o = txFromContext(ctx, driver.TransactionKey{}).begunBy
			return nil
		})
		testenv.Must(t, err)
		defer o.conn.Release()

		time.Sleep(2 * stagedClaim("order").Lease)
		if err := o.conn.Context().Err(); err != nil {
			t.Errorf("got %v, so the time limit fired after the commit", err)
		}
	})
}
