package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/testenv"
)

// lendingPool is a native pool with the optional methods of idempgx's, whose module the quick tests
// leave out.
type lendingPool struct{ onlyBegins }

func (p lendingPool) Lend(ctx context.Context) (conn nativesql.Pool, release, detach func(), err error) {
	c, err := p.db.Connx(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	return lentConn{conn: c}, func() { _ = c.Close() }, func() {}, nil
}

func (lendingPool) DiscardIdle(context.Context) {}

type lentConn struct{ conn *sqlx.Conn }

func (lentConn) Stats() sql.DBStats { return sql.DBStats{} }

func (c lentConn) Begin(ctx context.Context, o *sql.TxOptions) (nativesql.Tx, error) {
	tx, err := c.conn.BeginTxx(ctx, o)
	if err != nil {
		return nil, err
	}
	return &pipeliningTx{Tx: tx}, nil
}

func (c lentConn) Exec(ctx context.Context, text string, args ...any) (sql.Result, error) {
	return c.conn.ExecContext(ctx, text, args...)
}

func (c lentConn) Query(ctx context.Context, text string, args []any, row func(scan func(...any) error) error) error {
	rows, err := c.conn.QueryContext(ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := row(rows.Scan); err != nil {
			return err
		}
	}
	return rows.Err()
}

type pipeliningTx struct {
	sqlconn.StandardTx

	conflicted, busy, pipelined bool
	commitErr                   error // replaces the reply to a pipelined COMMIT
}

func (t *pipeliningTx) Conflicted() bool { return t.conflicted }

func (t *pipeliningTx) CanCommitWith() bool { return !t.busy }

func (t *pipeliningTx) CommitWith(ctx context.Context, text string, args []any, row func(func(...any) error) error) (queryErr, commitErr error) {
	t.pipelined = true
	if err := t.Query(ctx, text, args, row); err != nil {
		return err, nil
	}
	return nil, errors.Join(t.Commit(ctx), t.commitErr)
}

func TestOutcomeIsCommittedWithItsWritesOnANativePool(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	home := s.open(t)
	b := s.openTable(t, home.path, home.table, withNativePool(lendingPool{onlyBegins{home.db}}))
	errDeclined := errors.New("declined")

	type call struct {
		tx         *pipeliningTx
		completion driver.CompleteParams
		err        error
	}
	for name, c := range map[string]struct {
		function             func(*call)
		pipelined, committed bool
		want                 error  // nil if the error is only a message
		message              string // empty if the call succeeds
	}{
		"success":            {function: func(*call) {}, pipelined: true, committed: true},
		"a busy transaction": {function: func(c *call) { c.tx.busy = true }, committed: true},
		"a failed function":  {function: func(c *call) { c.err = errDeclined }, want: errDeclined, message: "declined"},
		"a hidden conflict":  {function: func(c *call) { c.tx.conflicted, c.err = true, errDeclined }, want: driver.ErrConflict, message: "declined"},
		"another key":        {function: func(c *call) { c.completion.Key = key("other") }, want: driver.ErrInvalid, message: "same Key"},
		"another token":      {function: func(c *call) { c.completion.Token[0]++ }, want: driver.ErrInvalid, message: "same Key"},
		"no outcome":         {function: func(c *call) { c.completion.Outcome = nil }, want: driver.ErrInvalid, message: "outcome"},
		"an unknown outcome": {
			function: func(c *call) { c.completion.To, c.completion.Outcome = driver.StateUncertain, nil }, committed: true,
		},
		"a lost claim": {
			function:  func(c *call) { c.tx.Tx.MustExec("DELETE FROM " + b.table) },
			pipelined: true, message: "return every statement's error",
		},
		"a lost reply": {
			function:  func(c *call) { c.tx.commitErr = &pq.Error{Code: "08006"} },
			pipelined: true, committed: true, want: driver.ErrUnknown, message: "may have been committed",
		},
	} {
		p := claimOf(newID())
		state := call{completion: completionOf(p, "paid")}
		res, err := b.Transact(t.Context(), driver.TransactParams{Claim: p}, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
			native, _ := nativesql.TxIn(ctx)
			state.tx = native.(*pipeliningTx)
			state.tx.Tx.MustExec("INSERT INTO "+b.table+"_effects VALUES ($1)", p.Key.ID)
			c.function(&state)
			return state.completion, state.err
		})

		if c.message != "" {
			testenv.WantMessage(t, err, c.message)
		} else if err != nil || res.Complete.CompletedAt.IsZero() || res.Complete.WroteNothing {
			t.Errorf("%s: got %+v and %v, want a completion with writes", name, res.Complete, err)
		}
		if c.want != nil && !errors.Is(err, c.want) || errors.Is(err, driver.ErrConflict) != state.tx.conflicted {
			t.Errorf("%s: got the error %v, want %v", name, err, c.want)
		}
		record, err := b.Inspect(t.Context(), driver.InspectParams{Key: p.Key})
		testenv.Must(t, err)
		if written := b.count(p.Key.ID) == 1; written != c.committed || record.Found != c.committed || state.tx.pipelined != c.pipelined {
			t.Errorf("%s: got a write: %t, a record: %t, and a pipelined commit: %t; want %t, %t, and %t",
				name, written, record.Found, state.tx.pipelined, c.committed, c.committed, c.pipelined)
		}
	}
}

func TestNativeFindsNoTransactionOfDatabaseSQL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tx := b.db.MustBegin()
	defer func() { _ = tx.Rollback() }()
	for name, ctx := range map[string]context.Context{"no transaction": t.Context(), "a joined one": b.Join(t.Context(), tx)} {
		if got, ok := nativesql.TxIn(ctx); ok {
			t.Errorf("%s: got %v, want none", name, got)
		}
	}
}

func TestNativePoolIsRefusedIfItIsNotForPostgreSQL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	testenv.WantMessage(t, testenv.ErrorOf(idemsql.New(t.Context(), b.db, withNativePool(onlyBegins{b.db}))), "requires PostgreSQL")
}

type nativePoolOption struct {
	idemsql.Option

	pool nativesql.Pool
}

func (o nativePoolOption) NativePool() nativesql.Pool { return o.pool }

// withNativePool has to embed a real option, so it repeats one that every test store has.
func withNativePool(pool nativesql.Pool) idemsql.Option {
	return nativePoolOption{Option: idemsql.WithSweep(0), pool: pool}
}
