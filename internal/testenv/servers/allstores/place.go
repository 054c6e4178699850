package allstores

import (
	"context"
	"testing"

	_ "github.com/go-sql-driver/mysql" // registers "mysql"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq" // registers "postgres"
	"github.com/redis/rueidis"
	_ "modernc.org/sqlite" // registers "sqlite"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

var sqlDrivers = map[testenv.Name]string{
	testenv.SQLite:   "sqlite",
	testenv.Postgres: "postgres",
	testenv.MySQL:    "mysql",
	testenv.MariaDB:  "mysql",
}

// Place says where a store is. It can be passed to a child process; see [testenv.Child].
type Place struct {
	Driver string `json:"driver"` // the name of the driver for database/sql, or "" for Redis
	DSN    string `json:"dsn"`
	Table  string `json:"table"` // on Redis, the prefix of the keys without its final colon
}

// Store is an open store with its connection.
type Store struct {
	Driver driver.Driver
	DB     *sqlx.DB       // nil for Redis
	Redis  rueidis.Client // nil for SQL
}

// NewPlace returns a place that no other test uses. Its tables are dropped when the test ends.
func NewPlace(tb testing.TB, name testenv.Name) Place {
	tb.Helper()

	p := Place{Driver: sqlDrivers[name], DSN: testenv.Backend(tb, name), Table: testenv.UniqueName()}

	switch {
	case name == testenv.SQLite:
		p.DSN = idemsql.SQLiteDSN(p.DSN)
	case p.Driver != "":
		tb.Cleanup(func() {
			db := sqlx.MustOpen(p.Driver, p.DSN)
			defer db.Close()

			_, err := db.ExecContext(context.WithoutCancel(tb.Context()), "DROP TABLE IF EXISTS "+p.Table+", "+p.Table+"_version")
			testenv.Must(tb, err)
		})
	}

	return p
}

// Open opens the store, and closes it when the test ends.
func (p Place) Open(tb testing.TB, opts ...idemsql.Option) Store {
	tb.Helper()

	store, err := p.Connect(tb.Context(), opts...)
	tb.Cleanup(store.Close)
	testenv.Must(tb, err)

	return store
}

// Connect opens the store in a process that has no test. Redis ignores the options.
func (p Place) Connect(ctx context.Context, opts ...idemsql.Option) (Store, error) {
	store, err := p.Dial()
	if err != nil {
		return store, err
	}

	if store.DB == nil {
		store.Driver, err = idemredis.New(store.Redis, idemredis.WithPrefix(p.Table+":"))
	} else {
		store.Driver, err = idemsql.Open(ctx, store.DB, append([]idemsql.Option{idemsql.WithTable(p.Table)}, opts...)...)
	}

	return store, err
}

// Dial connects to the server. It creates no tables, and the result has no Driver.
func (p Place) Dial() (Store, error) {
	if p.Driver != "" {
		db, err := sqlx.Open(p.Driver, p.DSN)

		return Store{DB: db}, err
	}

	options, err := rueidis.ParseURL(p.DSN)
	if err != nil {
		return Store{}, err
	}

	client, err := rueidis.NewClient(options)
	if err != nil {
		return Store{}, err
	}

	return Store{Redis: client}, nil
}

// Close closes the connection.
func (s Store) Close() {
	if s.DB != nil {
		_ = s.DB.Close()
	}

	if s.Redis != nil {
		s.Redis.Close()
	}
}
