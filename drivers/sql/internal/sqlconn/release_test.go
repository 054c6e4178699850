package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"sync"
	"testing"
)

// instantConn is a connector, connection and transaction that answers at once, so that a test can
// try a race often. Like the connection of pgx, it has no method IsValid, so database/sql closes it
// after the rollback of a cancelled transaction.
type instantConn struct{ onClose func() }

func (c instantConn) Connect(context.Context) (sqldriver.Conn, error) { return c, nil }
func (instantConn) Driver() sqldriver.Driver                          { return nil }
func (instantConn) Prepare(string) (sqldriver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (c instantConn) Begin() (sqldriver.Tx, error)                    { return c, nil }
func (instantConn) Commit() error                                     { return nil }
func (instantConn) Rollback() error                                   { return nil }

func (c instantConn) Close() error {
	c.onClose()
	return nil
}

func openInstantDB(t *testing.T, onClose func()) *sql.DB {
	t.Helper()
	db := sql.OpenDB(instantConn{onClose: onClose})
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestConnectionCanBeClosedWhileItsCancelledTransactionIsRolledBack(t *testing.T) {
	t.Parallel()
	const rounds = 5000
	db := openInstantDB(t, func() {})

	for range rounds {
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		_, err = conn.BeginTx(ctx, nil)
		cancel()
		if err != nil {
			t.Fatal(err)
		}

		for range 500 { // one of these calls is likely to meet the rollback
			closeDriverConn(conn)
		}
		discardConn(conn)
		if err := conn.Close(); !errors.Is(err, sql.ErrConnDone) {
			t.Fatalf("the connection was still open: Close returned %v", err)
		}
	}
	if idle := db.Stats().Idle; idle != 0 {
		t.Errorf("%d discarded connections are back in the pool", idle)
	}
}

func TestPanicOfTheClientIsNotHiddenWhenAConnectionIsDiscarded(t *testing.T) {
	t.Parallel()
	const message = "the tracer is broken"
	var firstClose sync.Once // closing the pool closes the connection again
	conn, err := openInstantDB(t, func() { firstClose.Do(func() { panic(message) }) }).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	defer func() {
		if got := recover(); got != message {
			t.Errorf("got the panic %v, want %q", got, message)
		}
	}()
	discardConn(conn)
}

// A zero sql.Conn is what Raw sees if it loses the race with a rollback: it's open, but has no
// connection.
func TestConnectionThatWasJustClosedByARollbackIsLeftAlone(t *testing.T) {
	t.Parallel()
	defer func() {
		if got := recover(); got != nil {
			t.Errorf("got the panic %v, want none", got)
		}
	}()
	withDriverConn(new(sql.Conn), func(conn any) error {
		t.Errorf("got the connection %v, want no call", conn)
		return nil
	})
}
