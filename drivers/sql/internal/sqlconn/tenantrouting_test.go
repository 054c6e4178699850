package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"log/slog"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func newTenantRouting() *traits.TenantRouting {
	log := new(traits.Log)
	log.Adopt(slog.New(slog.DiscardHandler))
	return traits.NewTenantRouting("", "idemsql", log)
}

// hookedClient is a connector and its connection, whose statements all go through a hook.
type hookedClient struct {
	instantConn

	hook func(context.Context) error
}

func (c *hookedClient) Connect(context.Context) (sqldriver.Conn, error) { return c, nil }
func (c *hookedClient) Prepare(string) (sqldriver.Stmt, error)          { return hookedStmt{hook: c.hook}, nil }
func (*hookedClient) Close() error                                      { return nil }

type hookedStmt struct {
	scriptedStmt

	hook func(context.Context) error
}

func (s hookedStmt) ExecContext(ctx context.Context, _ []sqldriver.NamedValue) (sqldriver.Result, error) {
	return sqldriver.RowsAffected(1), s.hook(ctx)
}

func (s hookedStmt) QueryContext(ctx context.Context, _ []sqldriver.NamedValue) (sqldriver.Rows, error) {
	return &scriptedRows{query: new(scriptedQuery)}, s.hook(ctx)
}

// Once the routing is fixed, calls share requests, which would mix up tenants that a hook selects.
func TestRoutingIsFixedOnlyAfterASuccessThatReadNoContextValue(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	readTenant := func(ctx context.Context) error {
		_ = ctx.Value(tenantKey{})
		return nil
	}
	onPool := func(t *testing.T, db *sql.DB, routing *traits.TenantRouting) Statements {
		t.Helper()
		prepared, err := db.PrepareContext(t.Context(), "")
		testenv.Must(t, err)
		return Stmt{Stmt: prepared, TenantRouting: routing}
	}
	onConn := func(server Server) func(*testing.T, *sql.DB, *traits.TenantRouting) Statements {
		return func(t *testing.T, db *sql.DB, routing *traits.TenantRouting) Statements {
			t.Helper()
			conn, err := newPool(Config{DB: sqlx.NewDb(db, ""), Server: server, TenantRouting: routing}).Borrow(t.Context())
			testenv.Must(t, err)
			t.Cleanup(conn.Release)
			return conn.Statements(true)
		}
	}

	for name, c := range map[string]struct {
		hook          func(context.Context) error
		fixed, varies bool
	}{
		"a success":       {hook: failWith(nil), fixed: true},
		"a failure":       {hook: failWith(errUnreachable)},
		"a tenant's hook": {hook: readTenant, varies: true},
	} {
		for way, open := range map[string]func(*testing.T, *sql.DB, *traits.TenantRouting) Statements{
			"on a pool": onPool, "on a server's connection": onConn(unaskedServer{}), "on an embedded connection": onConn(nil),
		} {
			for method, send := range map[string]func(Statements) error{
				"Exec":  func(s Statements) error { return testenv.ErrorOf(s.Exec(t.Context(), "")) },
				"Query": func(s Statements) error { return s.Query(t.Context(), "", nil, nil) },
			} {
				db := sql.OpenDB(&hookedClient{hook: c.hook})
				t.Cleanup(func() { _ = db.Close() })
				routing := newTenantRouting()
				wantError(t, send(open(t, db, routing)), c.hook(t.Context()))
				if fixed, varies := routing.Fixed(), routing.Varies(); fixed != c.fixed || varies != c.varies {
					t.Errorf("%s, %s %s: got fixed=%t and varies=%t, want %t and %t", name, method, way, fixed, varies, c.fixed, c.varies)
				}
			}
		}
	}
}

// A session check's queries may bypass the pool's hooks.
func TestSessionCheckDoesNotFixTheRouting(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		config := s.config(1)
		config.TenantRouting = newTenantRouting()
		testenv.Must(t, NewPool(config).TrySessionCheck(t.Context()))
		if config.TenantRouting.Fixed() {
			t.Error("the routing counts as fixed")
		}
	})
}
