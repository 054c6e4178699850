// Package allstores opens empty stores of every kind for tests, and removes them afterward. It
// imports SQLite and the database clients, so tests that use it can't be beside a package that
// users import.
package allstores

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// Lists of stores.
var (
	Databases = []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB}
	Durable   = []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB, testenv.Redis}
	Usual     = []testenv.Name{stores.InMemory, testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.Redis} // one of each dialect
	All       = []testenv.Name{stores.InMemory, testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB, testenv.Redis}
)

// Each runs a parallel subtest for each of the names.
func Each(t *testing.T, names []testenv.Name, test func(t *testing.T, name testenv.Name)) {
	t.Helper()

	for _, name := range names {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			test(t, name)
		})
	}
}

// Guarantees returns the guarantees that the named store can give.
func Guarantees(name testenv.Name) []idem.Guarantee {
	if sqlDrivers[name] == "" {
		return []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce}
	}

	return []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce}
}

// Open returns an empty store. If its server is not available, the test ends as [testenv.Backend]
// says.
func Open(tb testing.TB, name testenv.Name) driver.Driver {
	tb.Helper()

	if name == stores.InMemory {
		return stores.Memory(tb)
	}

	return NewPlace(tb, name).Open(tb).Driver
}

// SQL returns an empty SQL store, and its database.
func SQL(tb testing.TB, name testenv.Name, opts ...idemsql.Option) (driver.Driver, *sqlx.DB) {
	tb.Helper()

	store := NewPlace(tb, name).Open(tb, opts...)

	return store.Driver, store.DB
}

// WantRows returns an error unless the table has one of the given numbers of rows.
func WantRows(db *sqlx.DB, table string, want ...int) error {
	var got int
	if err := db.Get(&got, "SELECT count(*) FROM "+table); err != nil || slices.Contains(want, got) {
		return err
	}

	return fmt.Errorf("got %d rows in %s, want %v", got, table, want)
}
