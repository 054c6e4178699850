package idemsql

import (
	"context"
	"database/sql"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
)

// session is where statements run: on a pool, or in a transaction.
type session struct {
	*Store

	on *pool    // nil means the store's main pool
	tx NativeTx // nil outside a transaction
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

// prepareInside prepares the statements of a transaction before it begins.
func (s *Store) prepareInside(ctx context.Context, p *pool) error {
	if s.config.unprepared || s.config.pgx {
		return nil
	}
	for _, id := range [...]statementID{stClaimInside, stReadInside, stTake} {
		if _, err := s.prepare(ctx, p, id); err != nil {
			return err
		}
	}
	home, _ := session{Store: s, on: p}.atHome()
	_, err := home.prepare(ctx, home.on, stComplete)
	return err
}

// executor runs one statement, either as a prepared statement or by sending its text.
type executor struct {
	stmt   *sql.Stmt        // nil: the text is sent
	native nativeStatements // if it is set, it gets the text
	text   interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	}
	conn    *sqlx.Conn // is closed after the statement; nil: there is nothing to close
	restore func()     // is called before that; may be nil
}

func (e executor) close() {
	if e.restore != nil {
		e.restore()
	}
	if e.conn != nil {
		_ = e.conn.Close()
	}
}

func (e executor) exec(ctx context.Context, text string, values []any) (sql.Result, error) {
	switch {
	case e.native != nil:
		return e.native.Exec(ctx, text, values...)
	case e.stmt != nil:
		return e.stmt.ExecContext(ctx, values...)
	}
	return e.text.ExecContext(ctx, text, values...)
}

// query calls f for each row. It reads to the end, because SQLite commits an UPDATE … RETURNING only after the last row.
func (e executor) query(ctx context.Context, text string, values []any, f func(scan func(...any) error) error) (err error) {
	var rows *sql.Rows
	switch {
	case e.native != nil:
		return e.native.Query(ctx, text, values, f)
	case e.stmt != nil:
		rows, err = e.stmt.QueryContext(ctx, values...)
	default:
		rows, err = e.text.QueryContext(ctx, text, values...)
	}
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := f(rows.Scan); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	return rows.Close()
}

func (s session) executor(ctx context.Context, id statementID) (executor, error) {
	p := s.on
	if p == nil {
		p = s.poolFor(ctx)
	}
	if s.tx != nil {
		standard, ok := s.tx.(standardTx)
		if st := p.prepared[id].Load(); st != nil && ok && !s.config.pgx {
			return executor{stmt: standard.tx.StmtContext(ctx, st)}, nil // it is closed with the transaction
		}
		return executor{native: s.tx}, nil
	}
	if s.catchUp != nil {
		return s.caughtUp(ctx, p)
	}
	if c, err := s.secondConn(ctx); c != nil || err != nil {
		return executor{text: c, conn: c}, err
	}
	if native, ok := s.config.native.(nativeStatements); ok && p == &s.pool {
		return executor{native: native}, nil
	}
	if s.config.unprepared || s.config.pgx {
		return executor{text: p.db}, nil
	}
	st, err := s.prepare(ctx, p, id)
	return executor{stmt: st}, err
}

// exec runs a statement that returns no rows.
func (s session) exec(ctx context.Context, id statementID, a *args) (sql.Result, error) {
	e, err := s.executor(ctx, id)
	if err != nil {
		return nil, err
	}
	defer e.close()
	st := &s.statements[id]
	return e.exec(ctx, st.sql, st.bind(a))
}

// query calls f for each row that the statement returns.
func (s session) query(ctx context.Context, id statementID, a *args, f func(scan func(...any) error) error) error {
	e, err := s.executor(ctx, id)
	if err != nil {
		return err
	}
	defer e.close()
	st := &s.statements[id]
	return e.query(ctx, st.sql, st.bind(a), f)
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

// readWithNumber runs a statement whose row has a number n, followed by a record. n is the time of a new claim,
// recordExists or lockedElsewhere. r is nil if n is not recordExists, or if there is no row.
func (s session) readWithNumber(ctx context.Context, id statementID, a *args) (n int64, r *record, err error) {
	r = &record{unit: s.dialect.unit}
	found, err := s.queryRow(ctx, id, a, append([]any{&n}, r.columns()...)...)
	if !found || n != recordExists {
		return n, nil, err
	}
	return n, r, nil
}
