package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// versionedConnector connects to a MySQL server that reports another version.
type versionedConnector struct {
	sqldriver.Connector

	version string
}

func (c versionedConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return versionedConn{conn.(fullConn), c.version}, nil
}

type versionedConn struct {
	fullConn

	version string
}

func (c versionedConn) QueryContext(ctx context.Context, query string, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	return c.fullConn.QueryContext(ctx, strings.ReplaceAll(query, "SELECT version()", "SELECT '"+c.version+"'"), args)
}

// withVersion opens another store on the table of b, whose MySQL server reports the given version.
func (b *testStore) withVersion(t *testing.T, version string) *idemsql.Store {
	t.Helper()
	config, err := mysql.ParseDSN(b.path)
	testenv.Must(t, err)
	connector, err := mysql.NewConnector(config)
	testenv.Must(t, err)
	db := sql.OpenDB(versionedConnector{connector, version})
	t.Cleanup(func() { _ = db.Close() })

	store, err := idemsql.Open(t.Context(), db, b.opts...)
	testenv.Must(t, err)
	return store
}

func TestVitessHasNoExactlyOnce(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"8.4.6-Vitess", "8.0.31-PlanetScale"} {
		store := servers["mysql"].open(t).withVersion(t, version)
		_, err := idem.New("orders", store, idem.ExactlyOnce)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "one shard at a time") {
			t.Errorf("%s: got %v, want ErrConfig with the reason", version, err)
		}
		if store.Capabilities().Guarantees.Has(idem.ExactlyOnce) {
			t.Errorf("%s: the store declares ExactlyOnce", version)
		}
		_, err = store.Transact(t.Context(), driver.TransactParams{Claim: claimOf("k")}, nil)
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s: Transact returns %v, want ErrUnsupported", version, err)
		}
	}
}

func TestGuaranteesThatAMySQLServerDeclaresWork(t *testing.T) {
	t.Parallel()
	leased, all := []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce}, []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce}
	for version, guarantees := range map[string][]idem.Guarantee{
		"8.4.6-Vitess": leased, "8.0.31-PlanetScale": leased, "8.4.6": all, "8.0.31-google": all, "8.0.36-28": all,
	} {
		store := servers["mysql"].open(t).withVersion(t, version)
		for _, g := range guarantees {
			op, runs := stores.Operation(t, idem.Alias(g.String()), store, g), 0
			for range 2 {
				testenv.Must(t, idem.Do(t.Context(), "k", func(context.Context) error { runs++; return nil }, idem.On(op)))
			}
			if runs != 1 {
				t.Errorf("%s, %v: got %d runs, want one", version, g, runs)
			}
		}
	}
}

func TestOtherGuaranteesOnVitessReplayTheOutcomesOfExactlyOnce(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	order := func(store *idemsql.Store, g idem.Guarantee) string {
		op := stores.Operation(t, "orders", store, g)
		got, err := idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return g.String(), nil }, idem.On(op))
		testenv.Must(t, err)
		return got
	}
	want := order(b.Store, idem.ExactlyOnce)
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		if got := order(b.withVersion(t, "8.4.6-Vitess"), g); got != want {
			t.Errorf("%v: got %q, want %q", g, got, want)
		}
	}
}
