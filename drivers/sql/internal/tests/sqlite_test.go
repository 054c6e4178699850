package tests_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
)

// matrix is the file with the expected results of the conformance suite.
const matrix = "../../../../conformance/REPORT.md"

// needsServer tells the report why the rules on connections don't apply to SQLite.
const needsServer = "needs a connection to a server"

func TestConformance(t *testing.T) {
	t.Parallel()
	conformance.Run(t, withBatchingPeers(t, sqliteHarness()))
}

func sqliteHarness() conformance.Harness {
	var testStores sync.Map // by driver
	var clocks storeclock.Clocks
	var clocksByPath sync.Map
	open := func(t testing.TB, path string) driver.Driver {
		t.Helper()
		clock, _ := clocksByPath.Load(path)
		db := poolWithClock(t, "sqlite", idemsql.SQLiteDSN(path), clock.(*storeclock.Clock))
		t.Cleanup(func() { _ = db.Close() })
		b := setupPool(t, path, db)
		testStores.Store(b.Store, b)
		return b.Store
	}
	of := func(d driver.Driver) *testStore {
		b, _ := testStores.Load(d)
		return b.(*testStore)
	}
	peer := func(t testing.TB, d driver.Driver) driver.Driver {
		t.Helper()
		return open(t, of(d).path)
	}
	return conformance.Harness{
		Name: "SQLite", Report: matrix,
		Open: func(t testing.TB) driver.Driver {
			t.Helper()
			path := filepath.Join(t.TempDir(), "records.db")
			clocksByPath.Store(path, clocks.New(t))
			return open(t, path)
		},
		Advance: clocks.Advance,
		Interrupt: func(t testing.TB, _ driver.Driver) {
			t.Helper()
			t.Skip(needsServer)
		},
		Remote: func(t testing.TB, _ driver.Driver) (driver.Driver, conformance.Network) {
			t.Helper()
			t.Skip(needsServer)
			return nil, nil
		},
		Contains: func(t testing.TB, d driver.Driver, text []byte) bool {
			t.Helper()
			return allstores.TableContains(t, of(d).db, "idem_records", text)
		},
		Peer: peer, Skewed: peer,
		Reopen: func(t testing.TB, d driver.Driver) driver.Driver {
			t.Helper()
			testenv.Must(t, of(d).db.Close())
			return peer(t, d)
		},
		Effect: func(ctx context.Context, id string) error { return effect(id)(ctx) },
		Effects: func(ctx context.Context, id string) (n int, err error) {
			d, ok := conformance.DriverFrom(ctx)
			if !ok {
				return 0, errors.New("the context carries no driver")
			}
			err = of(d).db.GetContext(ctx, &n, "SELECT count(*) FROM effects WHERE id = ?", id)
			return n, err
		},
	}
}
