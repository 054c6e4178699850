package explore_test

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// server is a database, and the database/sql driver that reaches it.
type server struct {
	name   testenv.Name
	driver string
}

var (
	postgresOnPgx = server{testenv.Postgres, "pgx"}
	postgresOnPq  = server{testenv.Postgres, "postgres"}
	mySQL         = server{testenv.MySQL, "mysql"}
	mariaDB       = server{testenv.MariaDB, "mysql"}
	sqlite        = server{testenv.SQLite, "sqlite"}
)

func (s server) String() string { return fmt.Sprint(s.name, " with ", s.driver) }

// database has an empty table of wallets, in a schema of its own.
type database struct {
	server

	dsn string
	db  *sql.DB
}

func (s server) newDatabase(t *testing.T) database {
	t.Helper()
	d, id := database{server: s}, "BIGSERIAL"
	switch address, schema := testenv.Backend(t, s.name), testenv.UniqueName(); s.name {
	case testenv.SQLite:
		d.dsn, id = idemsql.SQLiteDSN(address), "INTEGER"
	case testenv.Postgres:
		s.createUntilCleanup(t, address, "CREATE SCHEMA "+schema, "DROP SCHEMA "+schema+" CASCADE")
		d.dsn = address + "&search_path=" + schema
	default:
		s.createUntilCleanup(t, address, "CREATE DATABASE "+schema, "DROP DATABASE "+schema)
		config, err := mysql.ParseDSN(address)
		testenv.Must(t, err)
		config.DBName = schema
		d.dsn, id = config.FormatDSN(), "BIGINT AUTO_INCREMENT"
	}

	var err error
	d.db, err = sql.Open(s.driver, d.dsn)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, d.db.Close()) })
	d.exec(t, "CREATE TABLE wallets (id "+id+" PRIMARY KEY, tenant VARCHAR(20) NOT NULL, cents BIGINT NOT NULL)")
	return d
}

func (s server) createUntilCleanup(t *testing.T, dsn, create, drop string) {
	t.Helper()
	admin, err := sql.Open(s.driver, dsn)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(admin.Exec(create)))
	t.Cleanup(func() { testenv.Must(t, errors.Join(testenv.ErrorOf(admin.Exec(drop)), admin.Close())) })
}

func (d database) exec(tb testing.TB, statements ...string) {
	tb.Helper()
	for _, statement := range statements {
		testenv.Must(tb, testenv.ErrorOf(d.db.Exec(statement)))
	}
}

// reset leaves ann with 2,000 cents.
func (d database) reset(tb testing.TB) {
	tb.Helper()
	d.exec(tb, "DELETE FROM idem_records", "DELETE FROM wallets", "INSERT INTO wallets (tenant, cents) VALUES ('ann', 2000)")
}

// checkPaidOnce returns an error unless ann paid the shop 500 cents.
func (d database) checkPaidOnce() error {
	var ann, shop int
	const sumOf = "(SELECT coalesce(sum(cents), 0) FROM wallets WHERE tenant = '%s')"
	err := d.db.QueryRow(fmt.Sprintf("SELECT "+sumOf+", "+sumOf, "ann", "shop")).Scan(&ann, &shop)
	if err == nil && (ann != 1500 || shop != 500) {
		err = fmt.Errorf("ann has %d and the shop has %d, want 1500 and 500", ann, shop)
	}
	return err
}
