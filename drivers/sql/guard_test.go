package idemsql_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"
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
		"embedded":   {func(c sqldriver.Conn) sqldriver.Conn { return &embeddingConn{c} }, nil},
		"two deep":   {func(c sqldriver.Conn) sqldriver.Conn { return rawConn{embeddingConn{c}} }, nil},
		"int hook":   {func(c sqldriver.Conn) sqldriver.Conn { return intHookConn{c} }, nil},
		"unexported": {func(c sqldriver.Conn) sqldriver.Conn { return &opaqueConn{opaqueConn{c}} }, nil},
		"no access":  {func(c sqldriver.Conn) sqldriver.Conn { return closureConn(func() sqldriver.Conn { return c }) }, idem.ErrOutcomeUnknown},
	} {
		for _, returned := range []error{nil, errEffect} {
			t.Run(fmt.Sprint(name, ", the function returns ", returned), func(t *testing.T) {
				t.Parallel()
				checkWriteAfterRollback(t, row.wrap, returned, row.retry)
			})
		}
	}
}

// checkWriteAfterRollback calls a function that writes after SQLite has rolled its transaction back, and retries it.
func checkWriteAfterRollback(t *testing.T, wrap func(sqldriver.Conn) sqldriver.Conn, returned, wantRetry error) {
	t.Helper()
	path := testenv.Backend(t, testenv.SQLite)
	db := sqlx.NewDb(sql.OpenDB(wrappingConnector{idemsql.SQLiteDSN(path), wrap}), "sqlite")
	t.Cleanup(func() { _ = db.Close() })
	b := setupPool(t, path, db)
	db.MustExec("CREATE TABLE audits (id NOT NULL ON CONFLICT ROLLBACK)")
	op := stores.Operation(t, "payments", b.Store, idem.ExactlyOnce)

	first := idem.Do(t.Context(), "k", func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		_, _ = tx.ExecContext(ctx, "INSERT INTO audits VALUES (NULL)")
		return errors.Join(effect("k")(ctx), returned)
	}, idem.On(op))
	retry := idem.Do(t.Context(), "k", effect("k"), idem.On(op))
	if first == nil || !errors.Is(retry, wantRetry) || b.effects("k") != 1 {
		t.Errorf("got %v, then %v, and %d effects; want an error, then %v, and one effect", first, retry, b.effects("k"), wantRetry)
	}
	if wantRetry != nil {
		b.wantWarning("commit hook")
	}
}
