package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/jmoiron/sqlx/reflectx"
	"modernc.org/sqlite"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// Wrappers of a connection, as libraries for tracing write them.
type (
	privateConn   interface{ sqldriver.Conn }
	opaqueConn    struct{ privateConn }
	embeddingConn struct{ sqldriver.Conn }
	rawConn       struct{ privateConn }
	intHookConn   struct{ privateConn } // has the hook of mattn/go-sqlite3, which needs cgo
	closureConn   func() sqldriver.Conn
)

func (c closureConn) Prepare(query string) (sqldriver.Stmt, error) { return c().Prepare(query) }

func (c closureConn) Close() error { return c().Close() }

func (c closureConn) Begin() (sqldriver.Tx, error) {
	return c().(sqldriver.ConnBeginTx).BeginTx(context.Background(), sqldriver.TxOptions{})
}

func inClosure(c sqldriver.Conn) sqldriver.Conn {
	return closureConn(func() sqldriver.Conn { return c })
}

// withVirtualTable is like inClosure, for a database in which triggers cannot protect every table.
func withVirtualTable(c sqldriver.Conn) sqldriver.Conn {
	_, _ = c.(sqldriver.ExecerContext).ExecContext(context.Background(), "CREATE VIRTUAL TABLE IF NOT EXISTS texts USING fts5(body)", nil)
	return inClosure(c)
}

func (c rawConn) Raw() sqldriver.Conn { return c.privateConn }

func (c intHookConn) RegisterCommitHook(hook func() int) {
	var converted sqlite.CommitHookFn
	if hook != nil {
		converted = func() int32 { return int32(hook()) }
	}
	c.privateConn.(sqlite.HookRegisterer).RegisterCommitHook(converted)
}

type wrappingConnector struct {
	dsn  string
	wrap func(sqldriver.Conn) sqldriver.Conn
}

func (wrappingConnector) Driver() sqldriver.Driver { return &sqlite.Driver{} }

func (c wrappingConnector) Connect(context.Context) (sqldriver.Conn, error) {
	conn, err := c.Driver().Open(c.dsn)
	return c.wrap(conn), err
}

func TestWrappedSQLiteCommitsNoEffectTwice(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		wrap  func(sqldriver.Conn) sqldriver.Conn
		retry error
	}{
		"embedded":                       {func(c sqldriver.Conn) sqldriver.Conn { return &embeddingConn{c} }, nil},
		"two deep":                       {func(c sqldriver.Conn) sqldriver.Conn { return rawConn{embeddingConn{c}} }, nil},
		"int hook":                       {func(c sqldriver.Conn) sqldriver.Conn { return intHookConn{c} }, nil},
		"unexported":                     {func(c sqldriver.Conn) sqldriver.Conn { return &opaqueConn{opaqueConn{c}} }, nil},
		"no access":                      {inClosure, nil},
		"no access, and a virtual table": {withVirtualTable, idem.ErrOutcomeUnknown},
	} {
		for _, returned := range []error{nil, errEffect} {
			t.Run(fmt.Sprint(name, ", the function returns ", returned), func(t *testing.T) {
				t.Parallel()
				checkWriteAfterRollback(t, row.wrap, returned, row.retry)
			})
		}
	}
}

// checkWriteAfterRollback calls a function that writes after SQLite has rolled its transaction
// back, and retries it.
func checkWriteAfterRollback(t *testing.T, wrap func(sqldriver.Conn) sqldriver.Conn, returned, wantRetry error) {
	t.Helper()
	path := testenv.Backend(t, testenv.SQLite)
	db := sqlx.NewDb(sql.OpenDB(wrappingConnector{idemsql.SQLiteDSN(path), wrap}), "sqlite")
	t.Cleanup(func() { _ = db.Close() })
	db.Mapper = reflectx.NewMapper("json") // the guard can't rely on db tags, because the pool belongs to the application
	b := setupPool(t, path, db)
	db.MustExec("CREATE TABLE audits (id NOT NULL ON CONFLICT ROLLBACK)")
	op := stores.Operation(t, "payments", b.Store, idem.ExactlyOnce)

	first := idem.Do(t.Context(), "k", func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		_, _ = tx.ExecContext(ctx, "INSERT INTO audits VALUES (NULL)")
		_ = effect("k")(ctx)
		if got := b.effects("k"); got != 0 {
			t.Errorf("a crash now would leave %d effects without a record, want 0", got)
		}
		return returned
	}, idem.On(op))
	retry := idem.Do(t.Context(), "k", effect("k"), idem.On(op))
	if first == nil || !errors.Is(retry, wantRetry) {
		t.Errorf("got %v, then %v; want an error, then %v", first, retry, wantRetry)
	}
	if wantRetry != nil {
		b.wantWarning("commit hook")
		if !errors.Is(first, wantRetry) {
			t.Errorf("the first call returned %v, want %v", first, wantRetry)
		}
	} else if got := b.effects("k"); got != 1 {
		t.Errorf("got %d effects, want 1", got)
	}
	db.MustExec("INSERT INTO audits VALUES ('the pool can still write')")
}

func BenchmarkSQLiteGuard(b *testing.B) {
	for name, wrap := range map[string]func(sqldriver.Conn) sqldriver.Conn{
		"hook":     func(c sqldriver.Conn) sqldriver.Conn { return embeddingConn{c} },
		"triggers": inClosure,
	} {
		b.Run(name, func(b *testing.B) {
			path := testenv.Backend(b, testenv.SQLite)
			db := sqlx.NewDb(sql.OpenDB(wrappingConnector{idemsql.SQLiteDSN(path), wrap}), "sqlite")
			b.Cleanup(func() { _ = db.Close() })
			op := stores.Operation(b, "payments", setupPool(b, path, db).Store, idem.ExactlyOnce)
			for i := range 20 {
				db.MustExec(fmt.Sprintf("CREATE TABLE other%d (id)", i))
			}

			for b.Loop() {
				testenv.Must(b, idem.Do(b.Context(), newID(), effect("k"), idem.On(op)))
			}
		})
	}
}
