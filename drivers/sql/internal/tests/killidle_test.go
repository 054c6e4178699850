package tests_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// sessionStatements are one server's statements for holding up a session. Those with a verb take a
// lock's number.
type sessionStatements struct {
	server       sqlconn.Server
	lock, unlock string
	hasWaiter    func(db *sqlx.DB, gate int64) (bool, error)
	prepareWait  string
	wait         func(gate int64) string // doesn't return while another session holds the gate
}

var postgresSessions = sessionStatements{
	server: postgres.Dialect.Server,
	lock:   "SELECT pg_advisory_lock(%d)",
	unlock: "SELECT pg_advisory_unlock(%d)",
	hasWaiter: func(db *sqlx.DB, gate int64) (waits bool, err error) {
		err = db.Get(&waits, "SELECT count(*) > 0 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted AND objid = $1", gate)
		return waits, err
	},
	// The server runs a held cursor's query during the commit.
	prepareWait: "BEGIN; DECLARE held CURSOR WITH HOLD FOR SELECT pg_advisory_lock(%d)",
	wait:        func(int64) string { return "COMMIT" },
}

// Holding up a commit on MySQL would stall every other test, but the server lists a commit like any
// other running statement.
var mysqlSessions = sessionStatements{
	server: mysql.Dialect.Server,
	lock:   "DO GET_LOCK('idem:%d', 600)",
	unlock: "DO RELEASE_LOCK('idem:%d')",
	hasWaiter: func(db *sqlx.DB, gate int64) (bool, error) {
		type process struct {
			State sql.NullString `db:"State"`
			Info  sql.NullString `db:"Info"`
		}
		// Reading information_schema.processlist fails while any session's statement has binary
		// data.
		var processes []process
		err := db.Unsafe().Select(&processes, "SHOW FULL PROCESSLIST")
		return slices.ContainsFunc(processes, func(p process) bool {
			return p.State.String == "User lock" && strings.Contains(p.Info.String, fmt.Sprint("idem:", gate))
		}), err
	},
	wait: func(gate int64) string { return fmt.Sprintf("DO GET_LOCK('idem:%d', 600)", gate) },
}

// Ending a commit that waits for a standby would expose writes that a failover can lose.
func TestOrphanedSessionIsKilledOnlyOnceItIsIdle(t *testing.T) {
	t.Parallel()
	for name, s := range map[testenv.Name]sessionStatements{
		testenv.Postgres: postgresSessions, testenv.MySQL: mysqlSessions, testenv.MariaDB: mysqlSessions,
	} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			_, db := allstores.SQL(t, name)
			txLockID, gate := rand.Int64(), int64(rand.Int32())
			inOrphan, inGatekeeper := openSession(t, db), openSession(t, db)
			pool := sqlconn.NewPool(sqlconn.Config{DB: db, Server: s.server, Lost: func(error) bool { return false }})
			killIfIdle := func() (found bool, err error) {
				c, err := pool.Borrow(t.Context())
				testenv.Must(t, err)
				defer c.Release()
				return s.server.KillIdleSession(t.Context(), c, txLockID)
			}

			testenv.Must(t, inGatekeeper(fmt.Sprintf(s.lock, gate)))
			testenv.Must(t, inOrphan(fmt.Sprintf(s.lock, txLockID)))
			if s.prepareWait != "" {
				testenv.Must(t, inOrphan(fmt.Sprintf(s.prepareWait, gate)))
			}
			ended := make(chan error, 1)
			go func() { ended <- inOrphan(s.wait(gate)) }()
			for ; len(ended) == 0; time.Sleep(5 * time.Millisecond) {
				waits, err := s.hasWaiter(db, gate)
				testenv.Must(t, err)
				if waits {
					break
				}
			}

			if found, err := killIfIdle(); !found || err != nil {
				t.Errorf("got %t, %v; want the busy session to be found", found, err)
			}
			testenv.Must(t, inGatekeeper(fmt.Sprintf(s.unlock, gate)))
			testenv.Must(t, <-ended)
			testenv.Must(t, inOrphan("BEGIN"))

			for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
				found, err := killIfIdle()
				if !found && err == nil {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("the idle session still holds its lock (%v)", err)
				}
			}
			if inOrphan("ROLLBACK") == nil {
				t.Error("the idle session survived")
			}
		})
	}
}

// openSession returns a function that runs every statement on the same connection.
func openSession(t *testing.T, db *sqlx.DB) func(statement string) error {
	t.Helper()
	conn, err := db.Conn(t.Context())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return func(statement string) error { return testenv.ErrorOf(conn.ExecContext(t.Context(), statement)) }
}

// halfOpenConn breaks at the end of a transaction without the server's knowledge, as when a
// firewall resets only the client's side.
type halfOpenConn struct {
	net.Conn

	broken atomic.Bool
}

func (c *halfOpenConn) Write(data []byte) (int, error) {
	if c.broken.Load() || bytes.HasSuffix(data, []byte("commit\x00")) || bytes.HasSuffix(data, []byte("rollback\x00")) {
		c.broken.Store(true)
		return 0, &net.OpError{Op: "write", Err: syscall.ECONNRESET}
	}
	return c.Conn.Write(data)
}

func (c *halfOpenConn) Close() error {
	if c.broken.Load() {
		return c.SetDeadline(time.Now())
	}
	return c.Conn.Close()
}

func TestKeyIsFreedIfOnlyTheClientNoticesThatItsConnectionBroke(t *testing.T) {
	t.Parallel()
	s := servers["postgres/pgx"]
	direct := s.open(t)
	config, err := pgx.ParseConfig(direct.path)
	testenv.Must(t, err)
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = conn.Close() })
		return &halfOpenConn{Conn: conn}, nil
	}
	db := stdlib.OpenDB(*config)
	defer db.Close()
	store, err := idemsql.New(t.Context(), db, direct.opts...)
	testenv.Must(t, err)

	for id, failure := range map[string]error{"commit": nil, "rollback": errInterrupted} {
		_, err := (&testStore{Store: store}).transact(t.Context(), claimOf(id), func(context.Context) error { return failure })
		if want := cmp.Or(failure, driver.ErrUnknown); !errors.Is(err, want) {
			t.Fatalf("%s: got %v, want %v", id, err, want)
		}
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
			res, err := direct.transact(t.Context(), claimOf(id), direct.write(id))
			testenv.Must(t, err)
			if res.Claim.Decision == driver.DecisionClaimed {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: got %v, want the orphaned transaction to be ended", id, res.Claim.Decision)
			}
		}
	}
}
