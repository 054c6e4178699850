package histories_test

import (
	"context"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) {
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

func TestMemory(t *testing.T) {
	t.Parallel()
	histories.Check(t, conformance.Harness{Open: func(t testing.TB) driver.Driver {
		t.Helper()
		d := stores.Memory(t, idemmemory.WithMaxRecords(1<<20))
		return d
	}}, histories.Options{})
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	checkSQL(t, testenv.SQLite, "sqlite", "sqlite")
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	checkSQL(t, testenv.Postgres, "postgres", "pgx")
}

func TestMySQL(t *testing.T) {
	t.Parallel()
	checkSQL(t, testenv.MySQL, "mysql", "mysql")
}

func TestMariaDB(t *testing.T) {
	t.Parallel()
	checkSQL(t, testenv.MariaDB, "mysql", "mysql")
}

// checkSQL checks a database. first names the Go driver for the first handle; others names the Go
// driver for the remaining handles. One of those sends its requests in batches.
func checkSQL(t *testing.T, database testenv.Name, first, others string) {
	t.Helper()
	place := allstores.NewPlace(t, database)
	open := func(t testing.TB, name string) driver.Driver {
		t.Helper()
		store := allstores.Place{Driver: name, DSN: place.DSN, Table: place.Table}.Open(t)
		store.DB.SetMaxOpenConns(16)
		store.DB.SetMaxIdleConns(16)
		return store.Driver
	}
	forced := testenv.ForceBatches(t)(t)
	var batching driver.Driver
	peers := 0
	histories.Check(t, conformance.Harness{
		Open: func(t testing.TB) driver.Driver { t.Helper(); return open(t, first) },
		Peer: func(t testing.TB, _ driver.Driver) driver.Driver {
			t.Helper()
			peers++
			if peers == 1 {
				batching = open(forced, others)
				return batching
			}
			return open(t, others)
		},
	}, histories.Options{})

	// Requests share a batch only if they happen to overlap. In a short run across three handles,
	// often none do.
	t.Run("in shared batches", func(t *testing.T) {
		t.Parallel()
		probe := batch.ProbeIn(forced.Context())
		before := probe.Shared()
		histories.CheckUntil(t, batching, "shared batch", func() bool { return probe.Shared() > before })
		if database == testenv.SQLite { // which doesn't batch renewals
			return
		}
		histories.CheckUntil(t, batching, "shared batch of renewals", func() bool { return probe.ServedTogether(batch.Renewal) > 0 })
	})
	t.Run("as steps", func(t *testing.T) {
		t.Parallel()
		probe := batch.ProbeIn(forced.Context())
		histories.CheckUntil(t, completingSteps{batching}, "shared batch of steps", func() bool { return probe.ServedTogether(batch.Step) > 0 })
	})
}

// completingSteps stores every outcome as a step's, which must not change any response.
type completingSteps struct{ driver.Driver }

func (d completingSteps) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if p.To == driver.StateCompleted {
		p.Step = &driver.StepOf{Key: driver.Key{Scope: "parents", ID: p.Key.ID}, Generation: 1, Name: "step"}
	}
	return d.Driver.Complete(ctx, p)
}

func TestRedis(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Redis)
	histories.Check(t, conformance.Harness{
		Open: func(t testing.TB) driver.Driver { t.Helper(); return place.Open(t).Driver },
		Peer: func(t testing.TB, _ driver.Driver) driver.Driver { t.Helper(); return place.Open(t).Driver },
	}, histories.Options{})
}
