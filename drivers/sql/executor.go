package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// executor is where statements run: on a pool, or in a transaction.
type executor struct {
	*Store

	on   *pool         // nil means the store's main pool
	tx   NativeTx      // nil outside a transaction
	conn *sqlconn.Conn // the connection of tx, if the store has begun it

	claimedIn *claimSite // gets the place of a claim; may be nil
	inSchema  string     // names the table with this schema; only for statements in a transaction
	scheduled int64      // how many calls of Schedule the function of tx has made; set for its completion
}

func (s executor) poolOf(ctx context.Context) *pool {
	if s.on != nil {
		return s.on
	}
	return s.poolFor(ctx)
}

// sender runs statements until it is closed.
type sender struct {
	sqlconn.Statements

	borrowed *sqlconn.Conn    // a connection that close releases; may be nil
	from     *sqlconn.Pool    // the pool of borrowed
	setting  *sqlconn.Setting // what close restores on borrowed; may be nil
}

func (to sender) close(ctx context.Context) {
	if to.borrowed != nil {
		to.borrowed.Restore(ctx, to.setting)
	}
}

func (s executor) sender(ctx context.Context, id stmt.ID) (sender, error) {
	p := s.poolOf(ctx)
	if s.tx != nil {
		standard, ok := s.tx.(sqlconn.StandardTx)
		if st := p.prepared[id].Load(); st != nil && ok && !s.config.pgx && s.inSchema == "" {
			return s.inTransaction(sqlconn.Stmt{Stmt: st, Tx: standard.Tx}), nil
		}
		return s.inTransaction(s.tx), nil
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
	if err := c.Change(ctx, s.catchUp); err != nil {
		return sender{}, err
	}
	return sender{Statements: c.Statements(prepared), borrowed: c, from: p.conns, setting: s.catchUp}, nil
}

// staleTries is how often a statement is sent if its Go driver finds the connection broken, as in database/sql.
const staleTries = 3

// withSender calls f with a sender for the statement.
func (s executor) withSender(ctx context.Context, id stmt.ID, f func(sender) error) error {
	for try := 1; ; try++ {
		to, err := s.sender(ctx, id)
		if err != nil {
			return err
		}
		err = func() error {
			defer to.close(ctx)
			return f(to)
		}()

		if !errors.Is(err, sqldriver.ErrBadConn) || to.borrowed == nil || try == staleTries {
			return err
		}
		if try == staleTries-1 {
			to.from.DiscardIdle(ctx)
		}
	}
}

// exec runs a statement that returns no rows.
func (s executor) exec(ctx context.Context, id stmt.ID, a *row.Args) (res sql.Result, err error) {
	st := s.statement(id)
	err = s.withSender(ctx, id, func(to sender) (err error) {
		res, err = to.Exec(ctx, st.SQL, st.Bind(a)...)
		return err
	})
	return res, err
}

// query calls f for each row that the statement returns.
func (s executor) query(ctx context.Context, id stmt.ID, a *row.Args, f func(scan func(...any) error) error) error {
	st := s.statement(id)
	return s.withSender(ctx, id, func(to sender) error { return to.Query(ctx, st.SQL, st.Bind(a), f) })
}

// each calls f for each key and record that the statement returns.
func (s executor) each(ctx context.Context, id stmt.ID, a *row.Args, f func(driver.Key, *row.Record)) error {
	return s.query(ctx, id, a, row.ScanKeyed(s.dialect.Unit, f))
}

// queryRow runs a statement that returns at most one row.
func (s executor) queryRow(ctx context.Context, id stmt.ID, a *row.Args, columns ...any) (found bool, err error) {
	err = s.query(ctx, id, a, func(scan func(...any) error) error {
		found = true
		return scan(columns...)
	})
	return found && err == nil, err
}

// write runs a statement that changes a record. If the record was changed, n is the number that the statement returns,
// which is never 0: what is left of the lease for stmt.Renew, and a time by the database's clock for other statements.
// done is false if the record was not in the state that the statement needs.
func (s executor) write(ctx context.Context, id stmt.ID, a *row.Args) (n int64, done bool, err error) {
	if !s.dialect.InsertIDs {
		done, err = s.queryRow(ctx, id, a, &n)
		return n, done, err
	}
	res, err := s.exec(ctx, id, a)
	if err != nil {
		return 0, false, err
	}
	n, err = res.LastInsertId()
	return n, n != 0, err
}

// read returns the key's record, or nil if there is none.
func (s executor) read(ctx context.Context, a *row.Args) (*row.Record, error) {
	r := &row.Record{Unit: s.dialect.Unit}
	found, err := s.queryRow(ctx, stmt.Read, a, r.Columns()...)
	if !found {
		return nil, err
	}
	return r, nil
}

// readWithNumber runs a statement whose row has a number n, a record, and perhaps more columns. n is the time of a new
// claim, stmt.RecordExists or stmt.LockedElsewhere. r is nil if n is not stmt.RecordExists, or if there is no row.
func (s executor) readWithNumber(ctx context.Context, id stmt.ID, a *row.Args, more ...any) (n int64, r *row.Record, err error) {
	r = &row.Record{Unit: s.dialect.Unit}
	found, err := s.queryRow(ctx, id, a, slices.Concat([]any{&n}, r.Columns(), more)...)
	if !found || n != stmt.RecordExists {
		return n, nil, err
	}
	return n, r, nil
}
