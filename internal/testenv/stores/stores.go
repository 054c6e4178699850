// Package stores opens empty stores for tests, and removes them afterwards.
package stores

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// InMemory is the name of the memory store, which has no server.
const InMemory testenv.Name = "memory"

// Lists of stores.
var (
	Databases = []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB}
	Durable   = []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB, testenv.Redis}
	Usual     = []testenv.Name{InMemory, testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.Redis} // one of each dialect
	All       = []testenv.Name{InMemory, testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB, testenv.Redis}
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

// Open returns an empty store. If its server is not available, the test ends as [testenv.Backend] says.
func Open(tb testing.TB, name testenv.Name) driver.Driver {
	tb.Helper()

	if name == InMemory {
		return Memory(tb)
	}

	return NewPlace(tb, name).Open(tb).Driver
}

// Memory returns an empty memory store.
func Memory(tb testing.TB, opts ...idemmemory.Option) *idemmemory.Store {
	tb.Helper()

	store, err := idemmemory.New(opts...)
	testenv.Must(tb, err)

	return store
}

// SQL returns an empty SQL store, and its database.
func SQL(tb testing.TB, name testenv.Name, opts ...idemsql.Option) (driver.Driver, *sqlx.DB) {
	tb.Helper()

	store := NewPlace(tb, name).Open(tb, opts...)

	return store.Driver, store.DB
}

// Operation returns an operation from [idem.New] that logs nothing, unless an option gives it a logger.
func Operation(tb testing.TB, alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()

	op, err := idem.New(alias, store, g, quietByDefault(opts)...)
	testenv.Must(tb, err)

	return op
}

// LenientOperation is like [Operation], but calls the deprecated [idem.NewOperation]. Use it only to test that
// constructor's defaults, or an option that idem.New always turns on.
func LenientOperation(tb testing.TB, alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()

	op, err := idem.NewOperation(alias, store, g, quietByDefault(opts)...)
	testenv.Must(tb, err)

	return op
}

func quietByDefault(opts []idem.OperationOption) []idem.OperationOption {
	return append([]idem.OperationOption{idem.WithLogger(slog.New(slog.DiscardHandler))}, opts...)
}

// WantRows returns an error unless the table has one of the given numbers of rows.
func WantRows(db *sqlx.DB, table string, want ...int) error {
	var got int
	if err := db.Get(&got, "SELECT count(*) FROM "+table); err != nil || slices.Contains(want, got) {
		return err
	}

	return fmt.Errorf("got %d rows in %s, want %v", got, table, want)
}

// NewToken returns a random token for a claim. It does not allocate.
func NewToken() (token driver.Token) {
	binary.BigEndian.PutUint64(token[:8], rand.Uint64())
	binary.BigEndian.PutUint64(token[8:], rand.Uint64())

	return token
}
