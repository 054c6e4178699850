package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	setSavepoint      = "SAVEPOINT idem_0"
	releaseSavepoint  = "RELEASE SAVEPOINT idem_0"
	rollBackSavepoint = "ROLLBACK TO SAVEPOINT idem_0"
)

// joinedCall describes a call in the application's transaction, and what must come of it.
type joinedCall struct {
	kind     Dialect
	replies  staging
	decision driver.Decision // if the call succeeds
	want     []error
	requests []string
}

func checkJoinedCall(t *testing.T, c joinedCall) {
	t.Helper()
	s := newStagedStore(t, c.kind, c.replies)
	res, err := s.call(s.joined(), "order", nil)
	wantExactly(t, err, c.want...)
	if err == nil && (res.Claim.Decision != c.decision || !res.Claim.Joined) {
		t.Errorf("got %+v, want the decision %v in a joined transaction", res.Claim, c.decision)
	}
	if err == nil {
		s.wantRequests(stagedOnlyIf(c.decision == driver.DecisionClaimed, "function"))
	}
	s.wantRequests(c.requests...)
}

func TestJoinedCallKeepsItsSavepointOnlyIfEveryRequestSucceeds(t *testing.T) {
	t.Parallel()
	deadlock := []stagedReply{{err: errDeadlock}}
	runStagedCases(t, map[string]joinedCall{
		"a first call": {
			kind: PostgreSQL, decision: driver.DecisionClaimed,
			requests: []string{setSavepoint, "claim in tx", "function", "public.complete", releaseSavepoint, "no " + rollBackSavepoint},
		},
		"a replay that took the key's lock": {
			kind: PostgreSQL, replies: staging{"claim in tx": {stagedRefusal(stagedOtherOutcome)}},
			decision: driver.DecisionCompleted, requests: []string{rollBackSavepoint, releaseSavepoint},
		},
		"a replay on MySQL, where no rollback releases a lock": {
			kind: MySQL, replies: staging{"claim in tx": {{}}, "read in tx": {stagedRow(stagedValues(int64(0)), stagedOtherOutcome)}},
			decision: driver.DecisionCompleted, requests: []string{releaseSavepoint, "no " + rollBackSavepoint, "no read"},
		},
		"a failed read": {
			kind: PostgreSQL, replies: staging{"public.locate": deadlock},
			want: []error{driver.ErrConflict}, requests: []string{"no " + setSavepoint},
		},
		"a failed savepoint": {
			kind: PostgreSQL, replies: staging{setSavepoint: deadlock},
			want: []error{driver.ErrConflict}, requests: []string{"no claim in tx"},
		},
		"a failed claim": {
			kind: PostgreSQL, replies: staging{"claim in tx": deadlock},
			want: []error{driver.ErrConflict}, requests: []string{rollBackSavepoint, releaseSavepoint, "no function"},
		},
		"a failed release": {
			kind: PostgreSQL, replies: staging{releaseSavepoint: {stagedFailure}},
			want: []error{errStagedRequest}, requests: []string{rollBackSavepoint},
		},
		// Releasing the savepoint would keep the function's writes.
		"a failed rollback": {
			kind: PostgreSQL, replies: staging{"function": stagedFailedFunction, rollBackSavepoint: {stagedFailure}},
			want: []error{errStagedFunction}, requests: []string{"no " + releaseSavepoint},
		},
	}, checkJoinedCall)
}

func TestJoinedCallUsesTheTableThatItsSearchPathFinds(t *testing.T) {
	t.Parallel()
	located := func(status int64, record []sqldriver.Value, mayRead bool) []stagedReply {
		return []stagedReply{stagedRow(stagedValues(status), record, stagedValues(mayRead))}
	}
	outcome := []stagedReply{stagedRow(stagedOtherOutcome)}
	runStagedCases(t, map[string]joinedCall{
		"the default table": {
			kind: PostgreSQL, replies: staging{"public.locate": located(stmt.RecordExists, stagedOtherOutcome, true)},
			decision: driver.DecisionCompleted, requests: []string{"no read", "no " + setSavepoint},
		},
		"the default table, with this call's own claim": {
			kind: PostgreSQL, replies: staging{"public.locate": located(stmt.RecordExists, stagedOwnClaim, true)},
			decision: driver.DecisionClaimed, requests: []string{"public.complete"},
		},
		"no table": {
			kind: PostgreSQL, replies: staging{"public.locate": located(stmt.PathHasNoTable, stagedNoRecord, true), "public.read": outcome},
			decision: driver.DecisionCompleted, requests: []string{"no read", "no " + setSavepoint},
		},
		"no table, at SERIALIZABLE": {
			kind: PostgreSQL, replies: staging{"public.locate": located(stmt.PathHasNoTable, stagedNoRecord, false)},
			decision: driver.DecisionClaimed, requests: []string{"public.claim in tx", "no public.read"},
		},
		"a tenant's table": {
			kind: PostgreSQL, replies: staging{"public.locate": located(stmt.PathHasOtherTable, stagedNoRecord, true), "read": outcome},
			decision: driver.DecisionCompleted, requests: []string{"no public.read", "no " + setSavepoint},
		},
		"a tenant's table, at SERIALIZABLE": {
			kind: PostgreSQL,
			replies: staging{
				"public.locate": located(stmt.PathHasOtherTable, stagedNoRecord, false),
				"claim in tx":   {stagedClaimIn("tenant", "{tenant}")},
			},
			decision: driver.DecisionClaimed, requests: []string{"claim in tx", "complete", "no read", "no public.complete"},
		},
		"SQLite, which has no search path": {
			kind: SQLite, replies: staging{"read": outcome},
			decision: driver.DecisionCompleted, requests: []string{"no " + setSavepoint},
		},
	}, checkJoinedCall)
}

func TestJoinedCallOnMySQLReadsWithoutALockOnlyIfItMayNotWrite(t *testing.T) {
	t.Parallel()
	const errReadOnly = stateError("25006")
	forbidden, outcome := []stagedReply{{err: errReadOnly}}, []stagedReply{stagedRow(stagedOtherOutcome)}
	runStagedCases(t, map[string]joinedCall{
		"a stored outcome": {kind: MySQL, replies: staging{"claim in tx": forbidden, "read": outcome}, decision: driver.DecisionCompleted},
		"a new key":        {kind: MySQL, replies: staging{"claim in tx": forbidden}, want: []error{errReadOnly}},
		"this call's own claim": {
			kind: MySQL, replies: staging{"claim in tx": forbidden, "read": {stagedRow(stagedOwnClaim)}},
			want: []error{errReadOnly}, requests: []string{"no function"},
		},
		"a damaged record": {
			kind: MySQL, replies: staging{"claim in tx": forbidden, "read": {stagedRow(stagedCorrupt)}}, want: []error{driver.ErrCorrupt},
		},
		"another failure": {
			kind: MySQL, replies: staging{"claim in tx": {stagedFailure}, "read": outcome},
			want: []error{errStagedRequest}, requests: []string{"no read"},
		},
		"PostgreSQL, where the failure aborted the savepoint": {
			kind: PostgreSQL, replies: staging{"claim in tx": forbidden},
			want: []error{errReadOnly}, requests: []string{"no read"},
		},
		"a locked key whose record can't be read": {
			kind:    MySQL,
			replies: staging{"claim in tx": {{insertID: stmt.LockedElsewhere}, stagedWrite}, "read unless written": {{err: errDeadlock}}},
			want:    []error{driver.ErrConflict}, requests: []string{"no function"},
		},
	}, checkJoinedCall)
}

func TestJoinedClaimTakesTheKeysLockOnlyIfSomethingWillReleaseIt(t *testing.T) {
	t.Parallel()
	type claim struct {
		kind                              Dialect
		nested, lockedElsewhere, wantLock bool
	}
	runStagedCases(t, map[string]claim{
		"PostgreSQL releases it":             {kind: PostgreSQL, wantLock: true},
		"the outer call's guard releases it": {kind: MySQL, nested: true, wantLock: true},
		"nothing releases it":                {kind: MySQL},
		"an earlier replay still holds it":   {kind: MySQL, nested: true, lockedElsewhere: true},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		call := func(ctx context.Context) error {
			if c.lockedElsewhere {
				s.stage(staging{"claim in tx": {{insertID: stmt.LockedElsewhere}, stagedWrite}})
			}
			res, err := s.call(ctx, "order", nil)
			if res.Claim.Decision != driver.DecisionClaimed {
				t.Errorf("got the decision %v, want a granted claim", res.Claim.Decision)
			}
			return err
		}
		if c.nested {
			testenv.Must(t, testenv.ErrorOf(s.call(t.Context(), "outer", call)))
		} else {
			testenv.Must(t, call(s.joined()))
		}
		if lock := s.lastArg("claim in tx", stmt.ClaimInTx, param.Lock); (lock != nil) != c.wantLock {
			t.Errorf("got the lock %v, want one: %t", lock, c.wantLock)
		}
	})
}

// Otherwise, that call's writes could follow the rollback, and be committed.
func TestSavepointIsRolledBackOnlyAfterWaitingOnceForARunningCall(t *testing.T) {
	t.Parallel()
	type function struct {
		result            error
		runsFor, wantWait time.Duration
	}
	runStagedCases(t, map[string]function{
		"the function fails":     {result: errStagedFunction, runsFor: time.Second, wantWait: time.Second},
		"the call never returns": {runsFor: time.Hour, wantWait: BusyWait},
	}, func(t *testing.T, c function) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"function": {{err: c.result}}})
		began := time.Now()
		_, err := s.call(s.joined(), "order", func(ctx context.Context) error { return leaveCallRunning(ctx, c.runsFor) })
		if waited := time.Since(began); err == nil || waited != c.wantWait {
			t.Errorf("got %v after %v, want an error after %v", err, waited, c.wantWait)
		}
		s.wantRequests(rollBackSavepoint, "no public.complete")
	})
}

// The nested function may have received the transaction from the outer one.
func TestNestedFunctionCountsAsUsingATransactionThatItsCallerHas(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"the caller took it": true, "the caller didn't": false}, func(t *testing.T, taken bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		_, err := s.call(t.Context(), "outer", func(ctx context.Context) error {
			if taken {
				Tx(ctx)
			}
			return testenv.ErrorOf(s.call(ctx, "nested", func(ctx context.Context) error {
				if used := txFromContext(ctx, driver.TransactionKey{}).Used(); used != taken {
					t.Errorf("got Used %t, want %t", used, taken)
				}
				return nil
			}))
		})
		testenv.Must(t, err)
	})
}

func TestJoinedReplayOrFailureDoesNotSweep(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]stagedReply{
		"a replay": stagedRefusal(stagedOtherOutcome), "a failure": stagedFailure,
	}, func(t *testing.T, claim stagedReply) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"claim in tx": {claim}}, WithSweep(1))
		s.DB().SetMaxOpenConns(2)
		if _, err := s.call(s.joined(), "order", nil); !errors.Is(err, claim.err) {
			t.Errorf("got %v, want %v", err, claim.err)
		}
		s.settle()
		if opened := s.DB().Stats().OpenConnections; opened != 1 {
			t.Errorf("got %d connections after the requests %q, want none for a sweep", opened, s.requests())
		}
	})
}

func TestConflictIsExplainedOnceHoweverDeeplyItIsNested(t *testing.T) {
	t.Parallel()
	db := &database{dialect: PostgreSQL.definition()}
	if err := db.wrapConflict(db.wrapConflict(errDeadlock)); strings.Count(err.Error(), "transaction conflict") != 1 {
		t.Errorf("got %q, want one explanation", err)
	}
}

// database/sql refuses a statement that was prepared on another pool than the transaction's.
func TestJoinedCallUsesOnlyStatementsOfItsTransactionsPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, nil)
		s.addSecondPool()
		for name, c := range map[string]struct {
			handle *sqlx.DB
			want   *pool
		}{
			"the main pool":   {s.DB(), &s.db.pool},
			"the second pool": {s.db.secondPool.handle, s.db.secondPool},
			"an unknown pool": {s.newPool(), nil},
		} {
			// Another store began the transaction, so it has its own view of the pool.
			got := s.db.executorForTx(&txContext{txPool: &pool{handle: c.handle}}).targetPool
			if got != c.want && (c.want != nil || got.handle != nil) {
				t.Errorf("%s: the call would use the statements of another pool", name)
			}
		}
	})
}

func TestJoiningNoTransactionPanicsWithAdvice(t *testing.T) {
	t.Parallel()
	s := new(Store)
	s.db.pool.handle = new(sqlx.DB)
	for name, join := range map[string]func(){
		"Join":                       func() { s.Join(t.Context(), nil) },
		"Join with an empty sqlx.Tx": func() { s.Join(t.Context(), new(sqlx.Tx)) },
		"Enlist":                     func() { _, _ = s.Enlist(t.Context(), nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			defer func() {
				if got, _ := recover().(string); !strings.Contains(got, "transaction must not be nil") {
					t.Errorf("got the panic %q, want one about the nil transaction", got)
				}
			}()
			join()
		})
	}
}

func TestAskingForTheWrongKindOfTransactionDoesNotCountAsUsingIt(t *testing.T) {
	t.Parallel()
	tx := &txContext{tx: new(otherClientsTx)}
	if _, ok := Tx(tx.setParentContext(t.Context())); ok || tx.Used() {
		t.Errorf("Tx returned %t for a native transaction, and Used returned %t", ok, tx.Used())
	}
}
