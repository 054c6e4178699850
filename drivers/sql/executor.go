package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// session is where statements run: on a pool, or in a transaction.
type session struct {
	*Store

	on   *pool         // nil means the store's main pool
	tx   NativeTx      // nil outside a transaction
	conn *sqlconn.Conn // the connection of tx, if the store has begun it

	claimedIn *claimSite // gets the place of a claim; may be nil
	inSchema  string     // names the table with this schema; only for statements in a transaction
	scheduled int64      // how many calls of Schedule the function of tx has made; set for its completion
}

// prepare returns the prepared statement, which database/sql prepares again on each connection that it uses. A caller
// that holds a connection must not call prepare, which may need a second connection.
func (s *Store) prepare(ctx context.Context, p *pool, id statementID) (*sql.Stmt, error) {
	if st := p.prepared[id].Load(); st != nil {
		return st, nil
	}
	st, err := p.db.PrepareContext(ctx, s.statements[id].sql)
	if err != nil {
		return nil, err
	}
	if !p.prepared[id].CompareAndSwap(nil, st) {
		// Another call was faster. Close waits for whatever its connection runs by now, which may wait for a lock.
		go func() { _ = st.Close() }()
		return p.prepared[id].Load(), nil
	}
	return st, nil
}

// poolFor returns the pool for a call. Inside a transaction, that is the second pool, because functions may hold all
// connections of the first one.
func (s *Store) poolFor(ctx context.Context) *pool {
	if transactionIn(ctx, openKey{}) != nil {
		return s.second
	}
	return &s.pool
}

// preparedInside reports whether the statements of a transaction need not be prepared any more.
func (s *Store) preparedInside(p *pool) bool {
	home, _ := session{Store: s, on: p}.atHome()
	return s.config.unprepared || s.config.pgx || p.prepared[stTake].Load() != nil && home.on.prepared[stComplete].Load() != nil
}

// prepareInside prepares the statements of a transaction before it begins.
func (s *Store) prepareInside(ctx context.Context, p *pool) error {
	if s.preparedInside(p) {
		return nil
	}
	c, err := p.conns.Reserve(ctx) // the pool chooses the connections
	if err != nil {
		return err
	}
	defer c.Release()

	home, _ := session{Store: s, on: p}.atHome()
	for _, id := range [...]statementID{stClaimInside, stReadInside, stTake, stComplete} {
		in := session{Store: s, on: p}
		if id == stComplete {
			in = home
		}
		err := c.Do(ctx, func(ctx context.Context) error {
			_, err := in.prepare(ctx, in.on, id)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s session) poolOf(ctx context.Context) *pool {
	if s.on != nil {
		return s.on
	}
	return s.poolFor(ctx)
}

// executor runs statements until it is closed.
type executor struct {
	sqlconn.Statements

	borrowed *sqlconn.Conn    // a connection that close releases; may be nil
	from     *sqlconn.Pool    // the pool of borrowed
	setting  *sqlconn.Setting // what close restores on borrowed; may be nil
}

func (e executor) close(ctx context.Context) {
	if e.borrowed != nil {
		e.borrowed.Restore(ctx, e.setting)
	}
}

func (s session) executor(ctx context.Context, id statementID) (executor, error) {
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
	return executor{Statements: sqlconn.Stmt{Stmt: st, Place: s.place}}, err
}

// inTransaction returns an executor for statements of the session's transaction.
func (s session) inTransaction(statements sqlconn.Statements) executor {
	if s.conn == nil { // the transaction belongs to the caller, so the client gets the caller's context
		return executor{Statements: statements}
	}
	return executor{Statements: s.conn.InTransaction(statements)}
}

// outside returns an executor for a statement outside any transaction. If prepared is false, it sends the text.
func (s session) outside(ctx context.Context, prepared bool) (executor, error) {
	p := s.poolOf(ctx)
	if transactionIn(ctx, openKey{}) != nil {
		p = s.second
	}
	c, err := p.borrow(ctx)
	if err != nil {
		return executor{}, err
	}
	if err := c.Change(ctx, s.catchUp); err != nil {
		return executor{}, err
	}
	return executor{Statements: c.Statements(prepared), borrowed: c, from: p.conns, setting: s.catchUp}, nil
}

// staleTries is how often a statement is sent if its Go driver finds the connection broken, as in database/sql.
const staleTries = 3

// withExecutor calls f with an executor for the statement.
func (s session) withExecutor(ctx context.Context, id statementID, f func(executor) error) error {
	for try := 1; ; try++ {
		e, err := s.executor(ctx, id)
		if err != nil {
			return err
		}
		err = func() error {
			defer e.close(ctx)
			return f(e)
		}()

		if !errors.Is(err, sqldriver.ErrBadConn) || e.borrowed == nil || try == staleTries {
			return err
		}
		if try == staleTries-1 {
			e.from.DiscardIdle(ctx)
		}
	}
}

// exec runs a statement that returns no rows.
func (s session) exec(ctx context.Context, id statementID, a *args) (res sql.Result, err error) {
	st := s.statement(id)
	err = s.withExecutor(ctx, id, func(e executor) (err error) {
		res, err = e.Exec(ctx, st.sql, st.bind(a)...)
		return err
	})
	return res, err
}

// query calls f for each row that the statement returns.
func (s session) query(ctx context.Context, id statementID, a *args, f func(scan func(...any) error) error) error {
	st := s.statement(id)
	return s.withExecutor(ctx, id, func(e executor) error { return e.Query(ctx, st.sql, st.bind(a), f) })
}

// each calls f for each key and record that the statement returns.
func (s session) each(ctx context.Context, id statementID, a *args, f func(driver.Key, *record)) error {
	return s.query(ctx, id, a, s.withKeys(f))
}

// withKeys returns a function that scans a key and its record, and passes them to f.
func (s *Store) withKeys(f func(driver.Key, *record)) func(scan func(...any) error) error {
	return func(scan func(...any) error) error {
		var scope, id []byte // pgx cannot scan a bytea into a string
		r := &record{unit: s.dialect.unit}
		err := scan(append([]any{&scope, &id}, r.columns()...)...)
		if err == nil {
			f(driver.Key{Scope: string(scope), ID: string(id)}, r)
		}
		return err
	}
}

// queryRow runs a statement that returns at most one row.
func (s session) queryRow(ctx context.Context, id statementID, a *args, columns ...any) (found bool, err error) {
	err = s.query(ctx, id, a, func(scan func(...any) error) error {
		found = true
		return scan(columns...)
	})
	return found && err == nil, err
}

// write runs a statement that changes a record. If the record was changed, n is the number that the statement returns,
// which is never 0: what is left of the lease for stRenew, and a time by the database's clock for other statements.
// done is false if the record was not in the state that the statement needs.
func (s session) write(ctx context.Context, id statementID, a *args) (n int64, done bool, err error) {
	if !s.dialect.insertIDs {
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
func (s session) read(ctx context.Context, a *args) (*record, error) {
	r := &record{unit: s.dialect.unit}
	found, err := s.queryRow(ctx, stRead, a, r.columns()...)
	if !found {
		return nil, err
	}
	return r, nil
}

// readWithNumber runs a statement whose row has a number n, a record, and perhaps more columns. n is the time of a new
// claim, recordExists or lockedElsewhere. r is nil if n is not recordExists, or if there is no row.
func (s session) readWithNumber(ctx context.Context, id statementID, a *args, more ...any) (n int64, r *record, err error) {
	r = &record{unit: s.dialect.unit}
	found, err := s.queryRow(ctx, id, a, slices.Concat([]any{&n}, r.columns(), more)...)
	if !found || n != recordExists {
		return n, nil, err
	}
	return n, r, nil
}
