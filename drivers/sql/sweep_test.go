package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

const sweepTime = 100

// sweptServer has a store that sweeps after every claim. Its earliest record, step link, and erase
// task became due at the times in someCursor.
func sweptServer(t *testing.T, d Dialect, replies stubReplies) *stubServer {
	t.Helper()
	due := stubRow(sweepTime, someCursor.records, someCursor.stepLinks, someCursor.eraseTasks)
	server := newStubServer(t, d, stubReplies{stmt.EarliestDue: due}, WithSweep(1))
	server.set(replies)
	return server
}

// timeSweep returns how long a claim waits for its sweep.
func (s *stubServer) timeSweep(ctx context.Context) time.Duration {
	began := time.Now()
	s.store.sweeper.maybeSweep(ctx)
	return time.Since(began)
}

func (s *stubServer) wantSweeps(t *testing.T, want int) {
	t.Helper()
	if got := len(s.requests(stmt.EarliestDue)); got != want {
		t.Errorf("got %d sweeps, want %d", got, want)
	}
}

func TestSweepReturnsWhereRowsMayBeLeft(t *testing.T) {
	t.Parallel()
	failed, finished := stubReply{err: errDiskFull}, sweepCursor{sweepTime, sweepTime, sweepTime}
	for name, c := range map[string]struct {
		replies stubReplies
		want    sweepCursor
		err     error
	}{
		"nothing is due": {
			stubReplies{stmt.EarliestDue: stubRow(sweepTime, nil, nil, nil), stmt.Purge: failed, stmt.DueLinks: failed, stmt.DueEraseTasks: failed},
			finished, nil,
		},
		"a few records":        {stubReplies{stmt.Purge: {affected: 1}}, finished, nil},
		"too many records":     {stubReplies{stmt.Purge: {affected: 2}}, sweepCursor{someCursor.records, sweepTime, sweepTime}, nil},
		"the search fails":     {stubReplies{stmt.EarliestDue: failed}, sweepCursor{}, errDiskFull},
		"the records fail":     {stubReplies{stmt.Purge: failed}, sweepCursor{records: someCursor.records}, errDiskFull},
		"the step links fail":  {stubReplies{stmt.DueLinks: failed}, sweepCursor{stepLinks: someCursor.stepLinks}, errDiskFull},
		"the erase tasks fail": {stubReplies{stmt.DueEraseTasks: failed}, sweepCursor{eraseTasks: someCursor.eraseTasks}, errDiskFull},
	} {
		in := sweptServer(t, SQLite, c.replies).store.db.poolExecutor()
		if got, err := in.sweepFrom(t.Context(), sweepCursor{}, func() {}); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, got, err, c.want, c.err)
		}
	}
}

func TestClaimDoesNotSweepIfSweepsAreOffOrRare(t *testing.T) {
	t.Parallel()
	for _, every := range []int{0, math.MaxInt32} {
		server := newStubServer(t, SQLite, nil, WithSweep(every))
		server.timeSweep(t.Context())
		testenv.Must(t, server.store.sweeper.maybeSweepInJoinedTx(t.Context(), server.store.db.poolExecutor()))
		server.wantSweeps(t, 0)
	}
}

func TestQuickSweepLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for _, d := range []Dialect{SQLite, PostgreSQL} {
		synctest.Test(t, func(t *testing.T) {
			const sweeps = 2 * failuresToReport
			server := sweptServer(t, d, nil)
			server.store.DB().SetMaxOpenConns(1)
			ctx := testenv.CountChildren(t.Context())
			for range sweeps {
				if took := server.timeSweep(ctx); took != 0 {
					t.Errorf("%v: the claim waited for %v", d, took)
				}
			}

			server.wantSweeps(t, sweeps)
			server.log.WantLines(t, 0)
			if n := ctx.Children(); n != 0 {
				t.Errorf("%v: %d contexts are still active", d, n)
			}
		})
	}
}

func TestSweepSkipsOnlyRowsThatAnEarlierSweepOfItsTableHandled(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	for name, c := range map[string]struct {
		between func(*testing.T, *stubServer)
		want    int64
	}{
		"a successful sweep": {func(*testing.T, *stubServer) {}, sweepTime},
		"a failed sweep": {func(t *testing.T, server *stubServer) {
			t.Helper()
			server.set(stubReplies{stmt.DueLinks: {err: errDiskFull}})
			server.timeSweep(t.Context())
		}, sweepTime},
		"a later sweep": {func(t *testing.T, server *stubServer) {
			t.Helper()
			server.set(stubReplies{stmt.EarliestDue: stubRow(2*sweepTime, nil, nil, nil)})
			server.timeSweep(t.Context())
		}, 2 * sweepTime},
		"a sweep of the qualified table": {func(t *testing.T, server *stubServer) {
			t.Helper()
			db := &server.store.db
			db.qualifiedTable.Store(db.table.qualify("public", "{public}"))
			server.set(stubReplies{stmt.EarliestDue: stubRow(2*sweepTime, nil, nil, nil)})
			server.store.sweeper.sweepServer(t.Context(), db.qualifiedTable.Load())
		}, sweepTime},
		"a hook that may choose a tenant": {func(t *testing.T, server *stubServer) {
			t.Helper()
			db := &server.store.db
			db.tenantRouting = traits.NewTenantRouting("", "idemsql", db.log)
			db.tenantRouting.Observe(t.Context()).Value(&tenantKey{})
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := sweptServer(t, PostgreSQL, nil)
			server.timeSweep(t.Context())
			c.between(t, server)

			before := len(server.requests(stmt.EarliestDue))
			server.timeSweep(t.Context())
			server.wantSweeps(t, before+1)
			if got := server.lastArgs(stmt.EarliestDue)[param.PurgeFrom]; got != c.want {
				t.Errorf("after %s, a sweep begins at %v, want %d", name, got, c.want)
			}
		})
	}
}

func TestSlowSweepsHoldHalfThePoolAndThenPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, PostgreSQL, stubReplies{stmt.Purge: {delay: 2 * sweepTimeout}})
		server.store.DB().SetMaxOpenConns(4)
		var claims sync.WaitGroup
		for range 3 {
			claims.Go(func() { server.timeSweep(t.Context()) })
			synctest.Wait()
		}
		if inUse := server.store.DB().Stats().InUse; inUse != 2 {
			t.Errorf("sweeps hold %d connections, want 2", inUse)
		}
		claims.Wait()
		time.Sleep(pauseAfterSlowSweep / 2)
		server.log.WantLines(t, 1, "has taken more than a second")

		server.timeSweep(t.Context())
		server.wantSweeps(t, 2)
		time.Sleep(pauseAfterSlowSweep)
		server.set(stubReplies{stmt.Purge: {}})
		server.timeSweep(t.Context())
		server.wantSweeps(t, 3)
	})
}

func TestSweepWaitsBrieflyForAConnectionUnlessItIsPaused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, PostgreSQL, nil)
		server.store.DB().SetMaxOpenConns(1)
		tx := server.begin(t)
		if took := server.timeSweep(t.Context()); took != sweepTimeout {
			t.Errorf("the claim waited for %v, want %v", took, sweepTimeout)
		}
		server.store.sweeper.state.pause()
		if took := server.timeSweep(t.Context()); took != 0 {
			t.Errorf("during a pause, the claim waited for %v", took)
		}

		testenv.Must(t, tx.tx.Rollback(t.Context()))
		time.Sleep(time.Minute)
		server.wantSweeps(t, 0)
	})
}

func TestSweepHasMoreTimeForStepsThanItsClaimWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, PostgreSQL, stubReplies{stmt.DueLinks: {delay: 2 * sweepTimeout}})
		if took := server.timeSweep(t.Context()); took != sweepTimeout {
			t.Errorf("the claim waited for %v, want %v", took, sweepTimeout)
		}
		time.Sleep(time.Minute)
		if len(server.requests(stmt.DueEraseTasks)) != 1 {
			t.Error("the sweep did not finish")
		}
		server.log.WantLines(t, 0)
	})
}

func TestSQLiteSweepIsBriefAndReportsARowThatIsStuck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, SQLite, stubReplies{stmt.Purge: {delay: time.Hour}})
		for i := 1; i <= failuresToReport; i++ {
			if took := server.timeSweep(t.Context()); took != sqliteSweepTimeout {
				t.Errorf("the claim waited for %v, want %v", took, sqliteSweepTimeout)
			}
			server.log.WantLines(t, i/failuresToReport, "keeps failing")
		}
	})
}

func TestSweepForAJoinedTransactionRunsAloneInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, PostgreSQL, stubReplies{stmt.Purge: {delay: sweepTimeout / 2, err: errDiskFull}})
		tx := server.begin(t)
		for want := 1; want <= 2; want++ {
			for range 3 {
				testenv.Must(t, server.store.sweeper.maybeSweepInJoinedTx(tx, server.store.db.executorForTx(tx)))
			}
			time.Sleep(time.Minute)
			server.wantSweeps(t, want)
		}
	})
}

func TestSweepForAJoinedTransactionHasItsCallersValuesButNotItsTransaction(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	synctest.Test(t, func(t *testing.T) {
		server := sweptServer(t, PostgreSQL, nil)
		tx := server.begin(t)
		ctx, cancel := context.WithCancel(context.WithValue(tx, tenantKey{}, "acme"))
		cancel()
		testenv.Must(t, server.store.sweeper.maybeSweepInJoinedTx(ctx, server.store.db.executorForTx(tx)))
		time.Sleep(time.Minute)

		server.wantSweeps(t, 1)
		for _, r := range server.requests(stmt.EarliestDue) {
			if tenant, open := r.lookUp(tenantKey{}), r.lookUp(openTxKey{}); tenant != "acme" || open != nil {
				t.Errorf("got the tenant %v and the transaction %v, want acme and none", tenant, open)
			}
		}
	})
}

func TestSweepInAJoinedSQLiteTransactionReturnsItsError(t *testing.T) {
	t.Parallel()
	server := sweptServer(t, SQLite, stubReplies{stmt.Purge: {err: errDiskFull}})
	tx := server.begin(t)
	if err := server.store.sweeper.maybeSweepInJoinedTx(tx, server.store.db.executorForTx(tx)); !errors.Is(err, errDiskFull) {
		t.Errorf("got %v, want %v", err, errDiskFull)
	}
}

func TestSweepStopsAtAnErrorEvenIfMoreRowsAreDue(t *testing.T) {
	t.Parallel()
	rows := dueRows{left: 1000, err: errDiskFull}
	_, err := sweepDueRows(t.Context(), rows.handle, sql.NullInt64{Valid: true}, sweepTime, 1000)
	if !errors.Is(err, errDiskFull) || rows.requests != 1 {
		t.Errorf("got %v after %d requests, want %v after 1", err, rows.requests, errDiskFull)
	}
}
