// Package production makes set-ups for tests as companies have them: clients with the tracers of
// OpenTelemetry, a login that gets only the rights of docs/reference/stores.md#privileges, and only by SET
// ROLE, and tables that were loaded from a dump of the schema.
package production

import (
	"context"
	"net"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq" // the driver of the administrator

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// Database is a schema of PostgreSQL or a database of MariaDB, with a role and a login.
type Database struct {
	Admin *sqlx.DB // its tables need no prefix
	DSN   string   // of the login

	name     string
	postgres bool
	dump     string // of the tables named after template
}

const template = "template_records"

// Postgres returns a new database on PostgreSQL.
func Postgres(tb testing.TB) *Database {
	tb.Helper()
	testenv.NeedProgram(tb, "pg_dump")
	dsn := testenv.Backend(tb, testenv.Postgres)
	d := &Database{name: testenv.UniqueName(), postgres: true}
	d.Admin = openAdmin(tb, "postgres", dsn+"&search_path="+d.name)
	d.exec(tb, `CREATE SCHEMA NAME; CREATE ROLE NAME; GRANT USAGE ON SCHEMA NAME TO NAME;
		CREATE ROLE NAME_login LOGIN NOINHERIT PASSWORD 'secret' IN ROLE NAME;
		ALTER ROLE NAME_login SET role = NAME; ALTER ROLE NAME_login SET search_path = NAME`)
	tb.Cleanup(func() { d.exec(tb, "DROP SCHEMA NAME CASCADE; DROP ROLE NAME_login, NAME") })

	u, err := url.Parse(dsn)
	testenv.Must(tb, err)
	u.User = url.UserPassword(d.name+"_login", "secret")
	d.DSN = u.String()
	d.makeDump(tb, "pg_dump", "--schema-only", "--table="+d.name+"."+template+"*", dsn)
	return d
}

// MariaDB returns a new database on MariaDB.
func MariaDB(tb testing.TB) *Database {
	tb.Helper()
	testenv.NeedProgram(tb, "mariadb-dump")
	config, err := mysql.ParseDSN(testenv.Backend(tb, testenv.MariaDB))
	testenv.Must(tb, err)
	config.MultiStatements = true

	d := &Database{name: testenv.UniqueName(), Admin: openAdmin(tb, "mysql", config.FormatDSN())}
	d.exec(tb, "CREATE DATABASE NAME; CREATE ROLE NAME; CREATE USER NAME_login IDENTIFIED BY 'secret'; GRANT NAME TO NAME_login")
	config.DBName = d.name
	d.Admin = openAdmin(tb, "mysql", config.FormatDSN())
	tb.Cleanup(func() { d.exec(tb, "DROP USER NAME_login; DROP ROLE NAME; DROP DATABASE NAME") })

	d.DSN = d.name + "_login:secret@tcp(" + config.Addr + ")/?parseTime=true"
	host, port, err := net.SplitHostPort(config.Addr)
	testenv.Must(tb, err)
	d.makeDump(tb, "mariadb-dump", "--no-defaults", "--no-data", "--skip-add-drop-table", "--protocol=tcp", "--host="+host, "--port="+port,
		"--user="+config.User, "--password="+config.Passwd, d.name)
	return d
}

func openAdmin(tb testing.TB, driver, dsn string) *sqlx.DB {
	tb.Helper()
	db, err := sqlx.Open(driver, dsn)
	testenv.Must(tb, err)
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

func (d *Database) exec(tb testing.TB, statements string) {
	tb.Helper()
	_, err := d.Admin.ExecContext(context.Background(), strings.ReplaceAll(statements, "NAME", d.name))
	testenv.Must(tb, err)
}

// forClient matches the lines of a dump that are for the command-line client, or that would change
// the session for good.
var forClient = regexp.MustCompile(`(?m)^(\\|/\*M!9{6}|SELECT pg_catalog.set_config|SET ).*$`)

// makeDump creates the tables of a store, and dumps them with the command.
func (d *Database) makeDump(tb testing.TB, command string, args ...string) {
	tb.Helper()
	testenv.Must(tb, testenv.ErrorOf(idemsql.Open(tb.Context(), d.Admin, idemsql.WithTable(template))))
	out, err := exec.CommandContext(tb.Context(), command, args...).Output() //nolint:gosec // the callers name it
	testenv.Must(tb, err)
	d.dump = forClient.ReplaceAllString(string(out), "")
}

// NewTable loads the tables of a store from the dump, and returns the name for [idemsql.WithTable].
func (d *Database) NewTable(tb testing.TB) string {
	tb.Helper()
	table := testenv.UniqueName()
	_, err := d.Admin.ExecContext(tb.Context(), strings.ReplaceAll(d.dump, template, table))
	testenv.Must(tb, err)
	d.grant(tb, "SELECT, INSERT, UPDATE, DELETE", table)
	d.grant(tb, "SELECT", table+"_version")
	return table
}

// CreateTable creates a table of the application.
func (d *Database) CreateTable(tb testing.TB, table, columns string) {
	tb.Helper()
	d.exec(tb, "CREATE TABLE "+table+" ("+columns+")")
	d.grant(tb, "SELECT, INSERT, UPDATE", table)
}

func (d *Database) grant(tb testing.TB, rights, table string) {
	tb.Helper()
	d.exec(tb, "GRANT "+rights+" ON "+table+" TO NAME")
}
