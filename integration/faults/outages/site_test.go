package outages_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/internal/testenv"
)

// siteOptions are the peculiarities of a site on PostgreSQL, and of the pool of its program.
type siteOptions struct {
	private   bool // the server belongs to the test
	pooler    bool // the program connects through PgBouncer
	setRole   bool // each session becomes the role that owns the tables
	untracked bool // the server does not track what the sessions of the program run

	roomyPooler bool // the pooler has one more connection than the pool
	connections int  // of the pool of go-redis or MongoDB; 0: poolSize
}

// site is the part of a SQL server that belongs to one program: a schema and a login on PostgreSQL,
// a database on MySQL.
type site struct {
	name     string
	postgres bool
	admin    *sql.DB
	adminDSN string // only on PostgreSQL
	host     string // what the program connects to
	database string
	user     *url.Userinfo
	pooled   bool
}

func (s *site) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := s.admin.Exec(s.expand(statement))
		testenv.Must(t, err)
	}
}

func (s *site) expand(text string) string { return strings.ReplaceAll(text, "SITE", s.name) }

func (s *site) count(t *testing.T, from string) (n int) {
	t.Helper()
	testenv.Must(t, s.admin.QueryRow(s.expand("SELECT count(*) FROM "+from)).Scan(&n))
	return n
}

// lockWaits returns how many sessions wait for the locks of lockTables.
func (s *site) lockWaits(t *testing.T) int {
	t.Helper()
	if s.postgres {
		return s.count(t, "pg_locks WHERE NOT granted AND relation IN (to_regclass('SITE.orders'), to_regclass('SITE.idem_records'))")
	}
	rows, err := s.admin.Query("SHOW PROCESSLIST") // the table of processes fails while a statement has binary data
	testenv.Must(t, err)
	defer rows.Close()
	names, err := rows.Columns()
	testenv.Must(t, err)

	waits := 0
	for rows.Next() {
		const databaseAt, stateAt = 3, 6
		row, targets := make([]sql.NullString, len(names)), make([]any, len(names))
		for i := range row {
			targets[i] = &row[i]
		}
		testenv.Must(t, rows.Scan(targets...))
		if row[databaseAt].String == s.name && strings.Contains(row[stateAt].String, "lock") {
			waits++
		}
	}
	testenv.Must(t, rows.Err())
	return waits
}

func openAdmin(t *testing.T, driverName, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driverName, dsn)
	testenv.Must(t, err)
	db.SetMaxIdleConns(0)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func newMySQLSite(t *testing.T, server testenv.Name) *site {
	t.Helper()
	dsn := testenv.Backend(t, server)
	config, err := mysql.ParseDSN(dsn)
	testenv.Must(t, err)

	s := &site{name: testenv.UniqueName(), admin: openAdmin(t, "mysql", dsn), host: config.Addr, user: url.UserPassword(config.User, config.Passwd)}
	s.database = s.name
	s.exec(t, "CREATE DATABASE SITE", "CREATE TABLE SITE.orders (id int)")
	t.Cleanup(func() { s.exec(t, "DROP DATABASE SITE") })
	return s
}

func newPostgresSite(t *testing.T, o siteOptions) *site {
	t.Helper()
	dsn := testenv.Backend(t, testenv.Postgres)
	if o.private {
		dsn = testenv.NewPrivate(t, testenv.Postgres).DSN
	}
	u, err := url.Parse(dsn)
	testenv.Must(t, err)

	s := &site{name: testenv.UniqueName(), postgres: true, admin: openAdmin(t, "postgres", dsn), host: u.Host, database: u.Path[1:]}
	s.adminDSN = dsn
	// Each connection costs the server a process, so statements that follow each other share one.
	s.admin.SetMaxIdleConns(1)
	s.admin.SetConnMaxIdleTime(time.Second)
	s.user = url.UserPassword(s.name+"_login", "secret")
	s.exec(t, "CREATE ROLE SITE", "CREATE SCHEMA SITE AUTHORIZATION SITE", "CREATE TABLE SITE.orders (id int)", "GRANT ALL ON SITE.orders TO SITE")
	s.createLogin(t)
	t.Cleanup(func() {
		s.exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename LIKE 'SITE%'",
			"DROP SCHEMA SITE CASCADE", "DROP ROLE IF EXISTS SITE_login, SITE_former, SITE")
	})

	if o.setRole {
		s.exec(t, "ALTER ROLE SITE_login SET role = SITE")
	}
	if o.untracked {
		s.exec(t, "ALTER ROLE SITE_login SET track_activities = off")
	}
	switch {
	case o.pooler && o.roomyPooler:
		s.startPooler(t, poolerSize+1)
	case o.pooler:
		s.startPooler(t, poolerSize)
	}
	return s
}

func (s *site) createLogin(t *testing.T) {
	t.Helper()
	s.exec(t, "CREATE ROLE SITE_login LOGIN PASSWORD 'secret' IN ROLE SITE", "ALTER ROLE SITE_login SET search_path = SITE")
}

// poolerSize is how many connections the pooler has to the server.
const poolerSize = poolSize

const poolerConfig = `[databases]
%s = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = plain
auth_file = %s
pool_mode = transaction
default_pool_size = %d
ignore_startup_parameters = extra_float_digits
`

// startPooler puts a PgBouncer in front of the server.
func (s *site) startPooler(t *testing.T, size int) {
	t.Helper()
	testenv.NeedProgram(t, "pgbouncer")
	dir, err := os.MkdirTemp("", "pooler") //nolint:usetesting // another user must be able to read it
	testenv.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	testenv.Must(t, os.Chmod(dir, 0o755))

	host, port, err := net.SplitHostPort(s.host)
	testenv.Must(t, err)
	users, config, listen := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini"), testenv.Port(t)
	testenv.Must(t, os.WriteFile(users, []byte(s.expand(`"SITE_login" "secret"`+"\n")), 0o644))
	testenv.Must(t, os.WriteFile(config, fmt.Appendf(nil, poolerConfig, s.database, host, port, listen, users, size), 0o644))

	args := []string{config}
	if os.Geteuid() == 0 {
		args = append(args, "--user=nobody")
	}
	pooler := exec.Command("pgbouncer", args...)
	testenv.Must(t, pooler.Start())
	t.Cleanup(func() {
		_ = pooler.Process.Kill()
		_ = pooler.Wait()
	})

	s.host = fmt.Sprint("127.0.0.1:", listen)
	s.pooled = true
	db := openAdmin(t, "postgres", s.url(s.host))
	poll(t, func() bool { return db.Ping() == nil })
}

// url returns the URL of the site behind a host, to which parameters can be added with &.
func (s *site) url(host string) string {
	u := url.URL{Scheme: "mysql", User: s.user, Host: host, Path: s.database, RawQuery: "sslmode=disable"}
	if s.postgres {
		u.Scheme = "postgres"
	}
	return u.String()
}

func poll(t *testing.T, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); !done(); <-tick {
		testenv.Must(t, ctx.Err())
	}
}

// hold runs statements on a connection of db, and keeps that until release is called.
func (s *site) hold(t *testing.T, db *sql.DB, statements ...string) (release func()) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	testenv.Must(t, err)
	for _, statement := range statements {
		_, err := conn.ExecContext(t.Context(), s.expand(statement))
		testenv.Must(t, err)
	}
	endSession := func() { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }
	t.Cleanup(endSession)
	return endSession
}

func fillPooler(t *testing.T, p *program) (end func()) {
	t.Helper()
	others := openAdmin(t, "postgres", p.site.url(p.site.host))
	var releases []func()
	for range poolerSize {
		releases = append(releases, p.site.hold(t, others, "BEGIN"))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

func lockTables(t *testing.T, p *program) (end func()) {
	t.Helper()
	if p.site.postgres {
		return p.site.hold(t, p.site.admin, "BEGIN", "LOCK TABLE SITE.orders, SITE.idem_records")
	}
	return p.site.hold(t, p.site.admin, "LOCK TABLES SITE.orders WRITE, SITE.idem_records WRITE")
}

// delayCommits makes the commit of each order run a trigger, which works until a row appears.
func delayCommits(t *testing.T, p *program) (end func()) {
	t.Helper()
	p.site.exec(t, "CREATE TABLE SITE.done ()", "GRANT SELECT ON SITE.done TO PUBLIC",
		`CREATE FUNCTION SITE.work() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN WHILE NOT EXISTS (SELECT FROM SITE.done) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NULL; END'`,
		"CREATE CONSTRAINT TRIGGER work AFTER INSERT ON SITE.orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION SITE.work()")
	return func() { p.site.exec(t, "INSERT INTO SITE.done DEFAULT VALUES") }
}

// replaceLogin gives new connections another login than the open ones have, as rotating credentials
// do.
func replaceLogin(t *testing.T, p *program) {
	t.Helper()
	p.site.exec(t, "ALTER ROLE SITE_login RENAME TO SITE_former", "GRANT ALL ON ALL TABLES IN SCHEMA SITE TO SITE")
	p.site.createLogin(t)
}

// loseStandby makes commits wait for a standby that does not exist. None of them may become visible
// meanwhile.
func loseStandby(t *testing.T, p *program) (end func()) {
	t.Helper()
	s := p.site
	const rows = "(SELECT FROM SITE.orders UNION ALL SELECT FROM SITE.idem_records) AS rows"
	before := s.count(t, rows)

	s.exec(t, "ALTER SYSTEM SET synchronous_standby_names = 'away'", "SELECT pg_reload_conf()")
	poll(t, func() bool { // until commits do wait: the setting takes effect in the background
		go s.admin.Exec("SELECT pg_logical_emit_message(true, 'troubles', '')") //nolint:errcheck // it only has to wait
		return s.count(t, "pg_stat_activity WHERE wait_event = 'SyncRep'") > 0
	})

	return func() {
		if n := s.count(t, rows) - before; n > 0 {
			t.Errorf("%d rows are visible that the standby lacks", n)
		}
		s.exec(t, "ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	}
}
