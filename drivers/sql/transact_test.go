package idemsql

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFunctionRunsOnlyForAClaimThatThisTransactionMade(t *testing.T) {
	t.Parallel()
	type claim struct {
		kind      Dialect
		readFirst bool
		replies   staging
		decision  driver.Decision
		want      []error
		requests  []string
	}
	ownOutcome := stagedRefusal(stagedRecord(driver.StateCompleted, 1, stagedNow-1, stagedNow))
	runStagedCases(t, map[string]claim{
		"another call's outcome": {
			kind: PostgreSQL, replies: staging{"claim in tx": {stagedRefusal(stagedOtherOutcome)}},
			decision: driver.DecisionCompleted, requests: []string{"no read", "no touch"},
		},
		"an outcome that's read first": {
			kind: PostgreSQL, readFirst: true, replies: staging{"read": {stagedRow(stagedOtherOutcome)}},
			decision: driver.DecisionCompleted, requests: []string{"no BEGIN"},
		},
		"an outcome on SQLite": {
			kind: SQLite, replies: staging{"read": {stagedRow(stagedOtherOutcome)}},
			decision: driver.DecisionCompleted, requests: []string{"no BEGIN"},
		},
		"a failure to read first": {
			kind: PostgreSQL, readFirst: true, replies: staging{"read": {stagedFailure}}, want: []error{errStagedRequest},
		},
		"a locked key": {
			kind: MySQL, replies: staging{"claim in tx": {{insertID: stmt.LockedElsewhere}}},
			decision: driver.DecisionInFlight, requests: []string{"read", "no read unless written"},
		},
		"an earlier attempt's outcome": {
			kind: PostgreSQL, replies: staging{"claim in tx": {ownOutcome}},
			decision: driver.DecisionCompleted, requests: []string{"ROLLBACK", "touch", "COMMIT"},
		},
		"an earlier attempt's outcome that no standby confirms": {
			kind: PostgreSQL, replies: staging{"claim in tx": {ownOutcome}, "COMMIT": {stagedFailure}}, want: []error{driver.ErrUnknown},
		},
		"an earlier attempt's claim without an outcome": {
			kind: PostgreSQL, replies: staging{"claim in tx": {stagedRefusal(stagedOwnClaim)}, "read": {stagedRow(stagedOwnClaim)}},
			decision: driver.DecisionUncertain, requests: []string{"ROLLBACK", "rewrite", "no touch"},
		},
		"an earlier attempt's claim that's read first": {
			kind: PostgreSQL, readFirst: true,
			replies:  staging{"claim in tx": {stagedRefusal(stagedOwnClaim)}, "read": {stagedRow(stagedOwnClaim)}},
			decision: driver.DecisionUncertain, requests: []string{"rewrite"},
		},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newStagedStore(t, c.kind, c.replies, WithSweep(1))
		s.db.config.readFirst = c.readFirst
		res, err := s.call(t.Context(), "order", nil)
		wantExactly(t, err, c.want...)
		if res.Claim.Decision != c.decision {
			t.Errorf("got the decision %v, want %v", res.Claim.Decision, c.decision)
		}
		s.wantRequests(c.requests...)
		s.wantRequests("no function", "no sweep")
	})
}

func TestCallThatFailedDoesNotSweepOrBlockItsKey(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]string{"in its function": "function", "before its function": "arm guard"}, func(t *testing.T, failing string) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{failing: {stagedFailure}}, WithSweep(1))
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)), errStagedRequest)
		if sent := s.requests(); sent[len(sent)-1] != "stop guard" {
			t.Errorf("got the requests %q, want none after the transaction ended", sent)
		}
	})
}

func TestTransactIsUnsupportedOnADatabaseWithoutExactlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, nil)
		s.db.dialect.WhyNoExactlyOnce = "its transactions aren't atomic"
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)), errors.ErrUnsupported)
	})
}

func TestFunctionIsBlamedForWritingNothingOnlyIfItHadNoOtherUseForItsTransaction(t *testing.T) {
	t.Parallel()
	type function struct {
		run                        func(context.Context, *stagedStore) error
		serverSawNoWrite           bool
		wantUsed, wantWroteNothing bool
	}
	takeTx := func(ctx context.Context, _ *stagedStore) error {
		Tx(ctx)
		return nil
	}
	runStagedCases(t, map[string]function{
		"it does nothing":                      {run: func(context.Context, *stagedStore) error { return nil }, wantWroteNothing: true},
		"it takes the transaction":             {run: takeTx, wantUsed: true},
		"it takes the transaction and is idle": {run: takeTx, serverSawNoWrite: true, wantUsed: true, wantWroteNothing: true},
		"it marks the transaction as used": {
			run: func(ctx context.Context, _ *stagedStore) error {
				txFromContext(ctx, driver.TransactionKey{}).MarkUsed()
				return nil
			},
			serverSawNoWrite: true, wantUsed: true,
		},
		"it makes a nested call": {
			run:              func(ctx context.Context, s *stagedStore) error { return testenv.ErrorOf(s.call(ctx, "nested", nil)) },
			serverSawNoWrite: true, wantUsed: true,
		},
		"it only enqueues a job": {
			run:      func(ctx context.Context, s *stagedStore) error { return s.schedule(ctx) },
			wantUsed: true, wantWroteNothing: true,
		},
	}, func(t *testing.T, c function) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		if c.serverSawNoWrite {
			s.stage(staging{"public.complete": {stagedRow(stagedValues(-stagedNow))}})
		}
		var tx *txContext
		res, err := s.call(t.Context(), "order", func(ctx context.Context) error {
			tx = txFromContext(ctx, driver.TransactionKey{})
			return c.run(ctx, s)
		})
		testenv.Must(t, err)
		if tx.Used() != c.wantUsed || res.Complete.WroteNothing != c.wantWroteNothing {
			t.Errorf("got Used %t and WroteNothing %t, want %t and %t", tx.Used(), res.Complete.WroteNothing, c.wantUsed, c.wantWroteNothing)
		}

		// The server has to know how many of the writes were the store's own.
		wantWrites := int64(1)
		if slices.Contains(s.requests(), "public.schedule") {
			wantWrites++
		}
		if got := s.lastArg("public.complete", stmt.Complete, param.Writes); got != wantWrites {
			t.Errorf("the store reported %v writes of its own, want %d", got, wantWrites)
		}
	})
}

func TestContextOfAFailedFunctionNoLongerCountsAsInsideItsTransaction(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"joined": true, "in its own transaction": false}, func(t *testing.T, joined bool) {
		t.Helper()
		s := newStagedStore(t, SQLite, staging{"function": stagedFailedFunction})
		parent := t.Context()
		if joined {
			parent = s.joined()
		}
		var kept *txContext
		_, err := s.call(parent, "order", func(ctx context.Context) error {
			kept = txFromContext(ctx, driver.TransactionKey{})
			return leaveCallRunning(ctx, time.Hour)
		})
		wantExactly(t, err, errStagedFunction)

		wantExactly(t, testenv.ErrorOf(s.call(kept, "late", nil)), driver.ErrInvalid)
		if err := s.db.checkNoSingleWriterDeadlock(kept); (err != nil) != joined {
			t.Errorf("got %v for a write with that context, want an error only while an outer transaction is open", err)
		}
	})
}

func TestOnlyACallInsideATransactionStopsWaitingForAConnection(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"inside": true, "outside": false}, func(t *testing.T, inside bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil, WithoutPreparedStatements())
		tx := s.begin()
		time.AfterFunc(2*nestedConnTimeout, func() { _ = tx.Rollback() })
		if !inside {
			wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)))
			return
		}
		_, err := s.call(driver.HideTransactions(s.Join(t.Context(), tx)), "order", nil)
		wantExactly(t, err, driver.ErrBusy, errNoConnForNestedCall)
	})
}

// Replacing the success with an error would leave the connection borrowed forever.
func TestConnectionThatArrivesJustAtTheNestedTimeoutIsNoFailure(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errNoConnForNestedCall)
	wantExactly(t, explainNestedConnTimeout(ctx, nil))
}

func TestConfirmationChangesTheRecordAndChangesItBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, p := newStagedStore(t, MySQL, nil), stagedClaim("order")
		var raises []any
		touch := stagedWrite
		touch.first = func(context.Context) { raises = append(raises, s.lastArg("touch", stmt.Touch, param.Raise)) }
		s.stage(staging{"touch": {touch}})
		wantExactly(t, s.db.confirmReplicated(t.Context(), p.Key, p.Token))
		if want := []any{int64(1), int64(-1)}; !slices.Equal(raises, want) {
			t.Errorf("the attempt was raised by %v, want %v", raises, want)
		}

		s.stage(staging{"touch": {{changed: 1, changedErr: errStagedRequest}}})
		wantExactly(t, s.db.confirmReplicated(t.Context(), p.Key, p.Token), driver.ErrUnknown)

		withoutStandby := newStagedStore(t, SQLite, nil)
		wantExactly(t, withoutStandby.db.confirmReplicated(t.Context(), p.Key, p.Token))
		withoutStandby.wantRequests("no BEGIN")
	})
}

// On a dead connection, lib/pq ignores a statement's context, so the store has to notice when that
// context is done. Package sqlconn tests what happens then.
func TestFunctionsContextIsWatchedWhileItRunsOnLibPQ(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn, err := pq.DialOpen(testenv.AcceptedLogin{}, "user=idem sslmode=disable")
		testenv.Must(t, err)
		defer conn.Close()
		s := newStagedStore(t, PostgreSQL, nil)
		s.wrapped = conn

		caller := testenv.CountChildren(t.Context())
		var whileRunning int64
		_, err = s.call(caller, "order", func(context.Context) error {
			whileRunning = caller.Children()
			return nil
		})
		if err != nil || whileRunning != 1 || caller.Children() != 0 {
			t.Errorf("got %v, with %d watchers during the function and %d after it; want 1 and 0", err, whileRunning, caller.Children())
		}
	})
}
