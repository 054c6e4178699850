package idemsql

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
)

var stagedMark = enlist.Mark{Key: driver.Key{Scope: "payments", ID: "order"}, Generation: 7, Token: driver.Token{1}, Format: 1}

func TestCommitMarkIsPreparedOnlyWhereThatIsSafeAndUseful(t *testing.T) {
	t.Parallel()
	type setup struct {
		kind                            Dialect
		unprepared, pgx, hooks, inOneTx bool
		want                            string
	}
	runStagedCases(t, map[string]setup{
		"lib/pq":               {kind: PostgreSQL, want: "prepare public.mark"},
		"lib/pq with hooks":    {kind: PostgreSQL, hooks: true, want: "prepare mark"},
		"pgx":                  {kind: PostgreSQL, pgx: true},
		"behind a pooler":      {kind: PostgreSQL, unprepared: true},
		"inside a transaction": {kind: PostgreSQL, inOneTx: true},
		"MySQL":                {kind: MySQL},
	}, func(t *testing.T, c setup) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		s.db.config.unprepared = c.unprepared
		s.db.config.isPgx = c.pgx
		if c.hooks {
			s.routeByTenant()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if c.inOneTx {
			ctx = s.Join(ctx, s.begin())
		}

		commitMarks{&s.db}.Prepare(ctx)
		for _, name := range []string{"prepare public.mark", "prepare mark"} {
			s.wantRequests(stagedOnlyIf(name == c.want, name))
		}

		// The pool's only slot must be free again, and a second Prepare must not wait for it.
		slot, err := s.db.pool.conns.Reserve(ctx)
		testenv.Must(t, err)
		defer slot.Release()
		commitMarks{&s.db}.Prepare(ctx)
		testenv.Must(t, ctx.Err())
	})
}

func TestPreparingACommitMarkGivesUpAtTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, nil)
		slot, err := s.db.pool.conns.Reserve(t.Context())
		testenv.Must(t, err)
		defer slot.Release()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		commitMarks{&s.db}.Prepare(ctx)
		s.wantRequests("no prepare public.mark")
	})
}

func TestCommitMarkIsAddedOnlyIfItIsNewAndNextToItsRecord(t *testing.T) {
	t.Parallel()
	type insert struct {
		reply stagedReply
		added bool
		want  []error
	}
	runStagedCases(t, map[string]insert{
		"a new mark":                 {reply: stagedReply{changed: 1}, added: true},
		"an existing mark":           {},
		"a table without the record": {reply: stagedReply{changed: 2}, want: []error{enlist.ErrNoRecord}},
		"a deadlock":                 {reply: stagedReply{err: errDeadlock}, want: []error{driver.ErrConflict}},
	}, func(t *testing.T, c insert) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"public.mark": {c.reply}})
		added, err := commitMarks{&s.db}.Add(s.joined(), stagedMark)
		wantExactly(t, err, c.want...)
		if added != c.added {
			t.Errorf("got %t, want %t", added, c.added)
		}
	})
}

func TestLookingForACommitMarkInATransactionRemovesOnlyItsOwnMark(t *testing.T) {
	t.Parallel()
	type lookup struct {
		replies   staging
		committed bool
		want      []error
		discards  bool
	}
	runStagedCases(t, map[string]lookup{
		"no mark":           {discards: true},
		"a mark":            {replies: staging{"public.mark": {{}}}, committed: true},
		"a deadlock":        {replies: staging{"public.mark": {{err: errDeadlock}}}, want: []error{driver.ErrConflict}},
		"an unknown result": {replies: staging{"public.mark": {{changed: 1, changedErr: errStagedRequest}}}, want: []error{errStagedRequest}},
		"a failed removal":  {replies: staging{"public.discard": {stagedFailure}}, want: []error{errStagedRequest}, discards: true},
	}, func(t *testing.T, c lookup) {
		t.Helper()
		// The path finds no table, so the key is claimed in the default one.
		s := newStagedStore(t, PostgreSQL, c.replies)
		s.stage(staging{"public.locate": {stagedRow(stagedValues(int64(stmt.PathHasNoTable)), stagedNoRecord, stagedValues(false))}})
		_, err := s.call(s.joined(), "order", func(ctx context.Context) error {
			committed, err := commitMarks{&s.db}.IsCommittedInTx(ctx, stagedMark)
			if committed != c.committed {
				t.Errorf("got %t, want %t", committed, c.committed)
			}
			return err
		})
		wantExactly(t, err, c.want...)
		s.wantRequests("public.mark", stagedOnlyIf(c.discards, "public.discard"))
		if c.discards && s.lastArg("public.discard", stmt.Discard, param.Fence) != int64(0) {
			t.Error("the removal names no fence")
		}
	})
}

func TestCommitMarkIsSoughtOnlyInATransactionThatClaimedAKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, nil)
		for _, ctx := range []context.Context{t.Context(), s.joined()} {
			if committed, err := (commitMarks{&s.db}).IsCommittedInTx(ctx, stagedMark); committed || err != nil {
				t.Errorf("got %t and %v, want no commit", committed, err)
			}
		}
		s.wantRequests("no mark", "no public.mark")
	})
}

// wrapperTx is an ORM's transaction. It has a field like the one in which GORM keeps its own, and
// can't be compared.
type wrapperTx struct {
	sqlconn.ApplicationTx

	Tx        *sql.Tx
	rollbacks []int // one counter
}

func (tx wrapperTx) Rollback() error {
	tx.rollbacks[0]++
	return tx.ApplicationTx.Rollback()
}

// recordingRun is the engine's side of Enlist.
type recordingRun struct {
	err      error
	enlisted map[any]bool
}

func (r recordingRun) Enlist(_ context.Context, txID any) error {
	r.enlisted[txID] = true // this panics unless txID is comparable
	return r.err
}

func (recordingRun) OutgoingKey(context.Context) (string, error) { return "", nil }

var _ enlist.Run = recordingRun{}

// ent would run its rollback hooks even after a commit.
func TestEnlistedTransactionIsRolledBackOnlyWhileItIsOpen(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"open": true, "committed": false}, func(t *testing.T, open bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		tx := s.begin()
		wrapper := wrapperTx{ApplicationTx: tx, rollbacks: make([]int, 1)}
		ctx, err := s.Enlist(context.WithValue(t.Context(), enlist.RunKey{}, recordingRun{enlisted: map[any]bool{}}), wrapper)
		testenv.Must(t, err)
		wantExactly(t, testenv.ErrorOf(commitMarks{&s.db}.Add(ctx, stagedMark)))
		if !open {
			testenv.Must(t, tx.Commit())
		}

		if wasOpen := (commitMarks{}).RollBackIfOpen(ctx); wasOpen != open || (wrapper.rollbacks[0] == 1) != open {
			t.Errorf("got %t after %d rollbacks", wasOpen, wrapper.rollbacks[0])
		}
	})
}

func TestTransactionThatEnlistRefusesCannotBeCommitted(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"a store": false, "a nil store": true}, func(t *testing.T, isNil bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		tx, store := s.begin(), s.Store
		if isNil {
			store = nil
		}
		ctx := context.WithValue(t.Context(), enlist.RunKey{}, recordingRun{err: errStagedRequest, enlisted: map[any]bool{}})
		wantExactly(t, testenv.ErrorOf(store.Enlist(ctx, tx)), errStagedRequest)
		wantExactly(t, tx.Commit(), sql.ErrTxDone)
	})
}
