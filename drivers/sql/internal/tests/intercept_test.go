package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// interceptor sees the requests of one connection before the database does.
type interceptor interface {
	// rewrite returns the text that the database receives instead of a statement's.
	rewrite(statement string) string
	// before is called with each statement's original text, and with CONNECT, BEGIN, COMMIT,
	// ROLLBACK, and CLOSE. An error replaces the request.
	before(request string) error
}

// interceptedPool opens another pool on b's database. Its connections each get an interceptor.
func (b *testStore) interceptedPool(t *testing.T, newInterceptor func() interceptor) *sqlx.DB {
	t.Helper()
	var connector sqldriver.Connector = sqliteFile(b.path)
	var err error
	switch b.db.DriverName() {
	case "mysql":
		connector, err = mysql.MySQLDriver{}.OpenConnector(b.path)
	case "postgres":
		connector, err = pq.NewConnector(b.path)
	}
	testenv.Must(t, err)

	db := sqlx.NewDb(sql.OpenDB(interceptedConnector{connector, newInterceptor}), b.db.DriverName())
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(4)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

type interceptedConnector struct {
	sqldriver.Connector

	newInterceptor func() interceptor
}

func (c interceptedConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	in := c.newInterceptor()
	if err := in.before("CONNECT"); err != nil {
		return nil, err
	}
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &interceptedConn{fullConn: conn.(fullConn), in: in}, nil
}

type interceptedConn struct {
	fullConn

	in interceptor
}

func (c *interceptedConn) Close() error {
	_ = c.in.before("CLOSE")
	return c.fullConn.Close()
}

// ExecContext has database/sql prepare a statement with arguments. The MySQL client would do the
// same, and the interceptor would then see the statement twice.
func (c *interceptedConn) ExecContext(ctx context.Context, text string, args []sqldriver.NamedValue) (sqldriver.Result, error) {
	if len(args) > 0 {
		return nil, sqldriver.ErrSkip
	}
	if err := c.in.before(text); err != nil {
		return nil, err
	}
	return c.fullConn.ExecContext(ctx, c.in.rewrite(text), nil)
}

func (c *interceptedConn) QueryContext(ctx context.Context, text string, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	if len(args) > 0 {
		return nil, sqldriver.ErrSkip
	}
	if err := c.in.before(text); err != nil {
		return nil, err
	}
	return c.fullConn.QueryContext(ctx, c.in.rewrite(text), nil)
}

func (c *interceptedConn) PrepareContext(ctx context.Context, text string) (sqldriver.Stmt, error) {
	st, err := c.fullConn.PrepareContext(ctx, c.in.rewrite(text))
	if err != nil {
		return nil, err
	}
	return interceptedStmt{Stmt: st, in: c.in, text: text}, nil
}

func (c *interceptedConn) BeginTx(ctx context.Context, o sqldriver.TxOptions) (sqldriver.Tx, error) {
	if err := c.in.before("BEGIN"); err != nil {
		return nil, err
	}
	tx, err := c.fullConn.BeginTx(ctx, o)
	if err != nil {
		return nil, err
	}
	return interceptedTx{tx, c.in}, nil
}

type interceptedStmt struct {
	sqldriver.Stmt

	in   interceptor
	text string
}

func (s interceptedStmt) ExecContext(ctx context.Context, args []sqldriver.NamedValue) (sqldriver.Result, error) {
	if err := s.in.before(s.text); err != nil {
		return nil, err
	}
	return s.Stmt.(sqldriver.StmtExecContext).ExecContext(ctx, args)
}

func (s interceptedStmt) QueryContext(ctx context.Context, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	if err := s.in.before(s.text); err != nil {
		return nil, err
	}
	return s.Stmt.(sqldriver.StmtQueryContext).QueryContext(ctx, args)
}

// interceptedTx rolls back if its COMMIT or ROLLBACK is replaced, so that its locks delay no other
// test.
type interceptedTx struct {
	tx sqldriver.Tx
	in interceptor
}

func (t interceptedTx) Commit() error { return t.end("COMMIT", t.tx.Commit) }

func (t interceptedTx) Rollback() error { return t.end("ROLLBACK", t.tx.Rollback) }

func (t interceptedTx) end(request string, send func() error) error {
	if err := t.in.before(request); err != nil {
		_ = t.tx.Rollback()
		return err
	}
	return send()
}

type hookingConnector struct {
	sqldriver.Connector

	wrap func(fullConn) sqldriver.Conn
}

func (c hookingConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return c.wrap(conn.(fullConn)), nil
}

// withWrappedConns opens another store on b's table. Its pool has one connection.
func (b *testStore) withWrappedConns(connector sqldriver.Connector, wrap func(fullConn) sqldriver.Conn) *testStore {
	b.t.Helper()
	db := sqlx.NewDb(sql.OpenDB(hookingConnector{connector, wrap}), b.db.DriverName())
	db.SetMaxOpenConns(1)
	b.t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.New(b.t.Context(), db, b.opts...)
	testenv.Must(b.t, err)
	return &testStore{Store: store, t: b.t, db: db, path: b.path, table: b.table, opts: b.opts}
}
