package topologies_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	_ "github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// movingName is a host name that can move to another server. As with DNS, connections that are
// already open stay where they are.
type movingName struct {
	client sqldriver.Driver
	dsn    atomic.Value
}

func (n *movingName) Driver() sqldriver.Driver { return n.client }

func (n *movingName) Connect(context.Context) (sqldriver.Conn, error) {
	dsn, _ := n.dsn.Load().(string)
	return n.client.Open(dsn)
}

func TestFailoverBeforeTheFirstCallIsOnlyAnOutage(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it starts its own servers")
	for name, c := range map[testenv.Name]struct {
		clients []string
		demote  func(*testing.T, *testenv.Private, *sql.DB)
	}{
		testenv.Postgres: {clients, restartAsStandby},
		testenv.MySQL:    {[]string{"mysql"}, makeReadOnly},
	} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			former, next, table := testenv.NewPrivate(t, name), testenv.Backend(t, name), testenv.UniqueName()
			formerAdmin, nextAdmin := open(t, c.clients[0], former.DSN), open(t, c.clients[0], next)
			for _, db := range []*sql.DB{formerAdmin, nextAdmin} {
				testenv.Must(t, testenv.ErrorOf(idemsql.Open(t.Context(), db, idemsql.WithTable(table))))
			}
			t.Cleanup(func() {
				testenv.Must(t, testenv.ErrorOf(nextAdmin.ExecContext(context.WithoutCancel(t.Context()), "DROP TABLE "+table+", "+table+"_version")))
			})
			c.demote(t, former, formerAdmin)

			for _, client := range c.clients {
				for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
					host := &movingName{client: open(t, client, next).Driver()}
					host.dsn.Store(former.DSN)
					op := unverifiedOperation(t, sql.OpenDB(host), table, g)
					wantOutageUntil(t, op, func() { host.dsn.Store(next) })
				}
			}
		})
	}
}

func restartAsStandby(t *testing.T, server *testenv.Private, admin *sql.DB) {
	t.Helper()
	if server.InContainer() {
		t.Skip("the server's files are in a container")
	}
	var data string
	testenv.Must(t, admin.QueryRowContext(t.Context(), "SHOW data_directory").Scan(&data))
	server.Kill()
	testenv.Must(t, os.WriteFile(filepath.Join(data, "standby.signal"), nil, 0o666)) // the server runs as another user
	testenv.Must(t, os.Chmod(filepath.Join(data, "standby.signal"), 0o666))
	server.Up()
}

func makeReadOnly(t *testing.T, _ *testenv.Private, admin *sql.DB) {
	t.Helper()
	testenv.Must(t, testenv.ErrorOf(admin.ExecContext(t.Context(), "SET GLOBAL super_read_only = ON")))
}

func unverifiedOperation(t *testing.T, db *sql.DB, table string, g idem.Guarantee) *idem.Operation {
	t.Helper()
	t.Cleanup(func() { testenv.Must(t, db.Close()) })
	store, err := idemsql.New(t.Context(), db, idemsql.WithTable(table))
	testenv.Must(t, err)
	op, err := idem.New(idem.Alias(testenv.UniqueName()), store, g, idem.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)
	return op
}

func wantOutageUntil(t *testing.T, op *idem.Operation, endFailover func()) {
	t.Helper()
	wantOnlyAnOutage := func(err error) {
		if !errors.Is(err, idem.ErrStore) || errors.Is(err, idem.ErrConfig) {
			t.Fatalf("%v: got %v, want only ErrStore", op.Guarantee(), err)
		}
	}
	wantOnlyAnOutage(pay(t.Context(), op, 1))

	endFailover()
	testenv.Must(t, retryUntilSuccess(t, func(ctx context.Context) error {
		err := pay(ctx, op, 1)
		if err != nil {
			wantOnlyAnOutage(err)
		}
		return err
	}))
	testenv.Must(t, op.Drain(t.Context()))
}
