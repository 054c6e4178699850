package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// sender runs statements until it is closed.
type sender struct {
	sqlconn.Statements

	borrowed *sqlconn.Conn    // a connection that close releases; may be nil
	from     *sqlconn.Pool    // the pool of borrowed
	setting  *sqlconn.Setting // what close restores on borrowed; may be nil
}

func (to sender) close(ctx context.Context) {
	if to.borrowed != nil {
		to.borrowed.RestoreAndRelease(ctx, to.setting)
	}
}

func (to sender) execAndClose(ctx context.Context, st *dialect.Statement, a *row.Args) (sql.Result, error) {
	defer to.close(ctx)
	return to.Exec(ctx, st.SQL, st.Bind(a)...)
}

func (to sender) queryAndClose(ctx context.Context, st *dialect.Statement, a *row.Args, f func(scan func(...any) error) error) error {
	defer to.close(ctx)
	return to.Query(ctx, st.SQL, st.Bind(a), f)
}

// staleTries is how often a statement is sent if its Go driver finds the connection broken, as in database/sql.
const staleTries = 3

// mayRepeat reports whether to send the statement again after this try has ended with err. Before the last try, it
// closes the idle connections.
func (to sender) mayRepeat(ctx context.Context, try int, err error) bool {
	if !errors.Is(err, sqldriver.ErrBadConn) || to.borrowed == nil || try == staleTries {
		return false
	}
	if try == staleTries-1 {
		to.from.DiscardIdle(ctx)
	}
	return true
}

// sender returns a sender for the statement: in the transaction, on a borrowed connection, or, on SQLite, through
// the pool of database/sql.
func (s executor) sender(ctx context.Context, id stmt.ID) (sender, error) {
	p := s.poolOf(ctx)
	if s.tx != nil {
		standard, ok := s.tx.(sqlconn.StandardTx)
		if st := p.prepared[id].Load(); st != nil && ok && !s.config.pgx && s.inSchema == "" {
			return s.inTransaction(sqlconn.Stmt{Stmt: st, Tx: standard.Tx}), nil
		}
		return s.inTransaction(s.tx), nil
	}
	if s.conn != nil { // of a sweep, or of a transaction that has not begun
		return sender{Statements: s.conn.Statements(true)}, nil
	}
	if p.conns.Remote() || s.config.unprepared || transactionIn(ctx, openKey{}) != nil {
		return s.outside(ctx, true)
	}
	st, err := s.prepare(ctx, p, id)
	return sender{Statements: sqlconn.Stmt{Stmt: st, Place: s.place}}, err
}

// inTransaction returns a sender for statements of the executor's transaction.
func (s executor) inTransaction(statements sqlconn.Statements) sender {
	if s.conn == nil { // the transaction belongs to the caller, so the client gets the caller's context
		return sender{Statements: statements}
	}
	return sender{Statements: s.conn.InTransaction(statements)}
}

// outside returns a sender for a statement outside any transaction. If prepared is false, it sends the text.
func (s executor) outside(ctx context.Context, prepared bool) (sender, error) {
	p := s.poolOf(ctx)
	if transactionIn(ctx, openKey{}) != nil {
		p = s.second
	}
	c, err := p.borrow(ctx)
	if err != nil {
		return sender{}, err
	}
	if err := c.ApplySetting(ctx, s.catchUp); err != nil {
		return sender{}, err
	}
	return sender{Statements: c.Statements(prepared), borrowed: c, from: p.conns, setting: s.catchUp}, nil
}

// textSender returns a sender for a statement that is not prepared.
func (s executor) textSender(ctx context.Context) (sender, error) {
	if s.tx != nil {
		return s.inTransaction(s.tx), nil
	}
	if s.conn != nil {
		return sender{Statements: s.conn.Statements(false)}, nil
	}
	return s.outside(ctx, false)
}

func (s executor) poolOf(ctx context.Context) *pool {
	if s.on != nil {
		return s.on
	}
	return s.poolFor(ctx)
}
