package idemsql_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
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
)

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
		"embedded":  {func(c sqldriver.Conn) sqldriver.Conn { return &embeddingConn{c} }, nil},
		"two deep":  {func(c sqldriver.Conn) sqldriver.Conn { return rawConn{embeddingConn{c}} }, nil},
		"int hook":  {func(c sqldriver.Conn) sqldriver.Conn { return intHookConn{c} }, nil},
		"no access": {func(c sqldriver.Conn) sqldriver.Conn { return opaqueConn{c} }, idem.ErrOutcomeUnknown},
	} {
		path := testenv.Backend(t, testenv.SQLite)
		db := sqlx.NewDb(sql.OpenDB(wrappingConnector{idemsql.SQLiteDSN(path), row.wrap}), "sqlite")
		t.Cleanup(func() { _ = db.Close() })
		b := setupPool(t, path, db)
		db.MustExec("CREATE TABLE audits (id NOT NULL ON CONFLICT ROLLBACK)")
		op := stores.Operation(t, "payments", b.Store, idem.ExactlyOnce)

		first := idem.Do(t.Context(), "k", func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			_, _ = tx.ExecContext(ctx, "INSERT INTO audits VALUES (NULL)")
			return effect("k")(ctx)
		}, idem.On(op))
		retry := idem.Do(t.Context(), "k", effect("k"), idem.On(op))
		if first == nil || !errors.Is(retry, row.retry) || b.effects("k") != 1 {
			t.Errorf("%s: got %v, then %v, and %d effects; want an error, then %v, and one effect", name, first, retry, b.effects("k"), row.retry)
		}
		if row.retry != nil {
			b.wantWarning("commit hook")
		}
	}
}
