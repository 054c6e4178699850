package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"
	"testing/synctest"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// commitTwoOutcomes stores two outcomes in one transaction, and returns the first one's request.
func (s *stagedStore) commitTwoOutcomes(ctx context.Context) *dialect.BatchRequest {
	var members []*dialect.BatchRequest
	for _, id := range []string{"a", "b"} {
		p := stagedCompletion(leasedClaim(id))
		members = append(members, &dialect.BatchRequest{Kind: batch.Completion, Key: p.Key, Args: row.CompleteArgs(&p, s.db.dialect.Unit)})
	}
	s.dispatcher.batcher.commitTogether(ctx, func() []*dialect.BatchRequest { return members })
	return members[0]
}

func TestGroupCommitReportsAWriteOnlyOnceItIsCommitted(t *testing.T) {
	t.Parallel()
	type commit struct {
		replies                 staging
		written, maybeCommitted bool
		requests                []string
	}
	runStagedCases(t, map[string]commit{
		"nothing fails":          {written: true, requests: []string{"BEGIN", "complete", "complete", "COMMIT"}},
		"preparing fails":        {replies: staging{"prepare claim": {stagedFailure}}, requests: []string{"no BEGIN"}},
		"BEGIN fails":            {replies: staging{"BEGIN": {stagedFailure}}, requests: []string{"no complete"}},
		"the second write fails": {replies: staging{"complete": {stagedWrite, stagedFailure}}, requests: []string{"ROLLBACK", "no COMMIT"}},
		"COMMIT is refused":      {replies: staging{"COMMIT": {{err: errDeadlock}}}, requests: []string{"COMMIT", "ROLLBACK"}},
		"COMMIT fails":           {replies: staging{"COMMIT": {stagedFailure}}, maybeCommitted: true},
	}, func(t *testing.T, c commit) {
		t.Helper()
		s := newStagedStore(t, SQLite, c.replies)
		m := s.commitTwoOutcomes(t.Context())
		if m.HasResult() != c.written || m.MaybeCommitted != c.maybeCommitted {
			t.Errorf("got %+v, want written: %t, and maybe committed: %t", m, c.written, c.maybeCommitted)
		}
		s.wantRequests(c.requests...)
	})
}

func TestGroupCommitWritesNothingWithoutAConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, SQLite, nil)
		testenv.Must(t, s.db.prepareTxStatements(t.Context(), &s.db.pool))
		s.DB().SetMaxIdleConns(0)
		s.stage(staging{"connect": {stagedFailure}})
		if m := s.commitTwoOutcomes(t.Context()); m.HasResult() || m.MaybeCommitted {
			t.Errorf("got %+v, want no result", m)
		}
	})
}

func TestGroupCommitWritesNothingWithoutTheWriteLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, SQLite, nil)
		testenv.Must(t, s.db.lockWriter(t.Context()))
		if m := s.commitTwoOutcomes(t.Context()); m.HasResult() || s.db.tryLockWriter() {
			t.Errorf("got %+v, want no result, and the other writer to keep its lock", m)
		}
	})
}

func TestGroupCommitIsNotInterruptedOnceItHasBegun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		interrupted := stagedWrite
		interrupted.first = func(context.Context) { cancel() }
		s := newStagedStore(t, SQLite, staging{"complete": {interrupted}})
		if m := s.commitTwoOutcomes(ctx); !m.HasResult() {
			t.Errorf("got %+v after %q, want the outcome to be stored", m, s.requests())
		}
	})
}

// This test can't run in a bubble, because after the panic, database/sql never unlocks the
// connection. Only closing the client's own connection releases SQLite's write lock.
func TestGroupCommitThatPanicsClosesItsConnection(t *testing.T) {
	t.Parallel()
	client := &stagedStore{
		replies:  staging{"COMMIT": {{first: func(context.Context) { panic("a tracer's bug") }}}},
		lastArgs: map[string][]sqldriver.Value{},
	}
	db := &database{dialect: SQLite.definition(), table: stagedTablesOf[SQLite]().plain}
	db.openPools(sqlx.NewDb(sql.OpenDB(stagedConn{client}), ""))
	defer db.pool.handle.Close()

	defer func() {
		if cause := recover(); cause == nil || client.count("close") != 1 {
			t.Errorf("got the panic %v after %q, want it to be passed on once the connection is closed", cause, client.requests())
		}
	}()
	(&batcher{db: db}).commitTogether(t.Context(), func() []*dialect.BatchRequest { return nil })
}
