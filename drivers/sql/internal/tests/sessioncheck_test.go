package tests_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
)

// rewrite makes the proxy replace a text in one direction by another one of the same length.
func rewrite(p *faults.Proxy, d faults.Direction, text, by string) {
	p.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == d {
			copy(m.Data, bytes.ReplaceAll(m.Data, []byte(text), []byte(by)))
		}
		return faults.Pass
	})
}

// inNewDatabase returns a store in a new database of PostgreSQL, which has the name of the table.
func (s server) inNewDatabase(t *testing.T) *testStore {
	t.Helper()
	admin, name := s.open(t), testenv.UniqueName()
	admin.db.MustExec("CREATE DATABASE " + name)
	t.Cleanup(func() { admin.db.MustExec("DROP DATABASE " + name + " WITH (FORCE)") })

	u, err := url.Parse(admin.path)
	testenv.Must(t, err)
	u.Path = name
	b := s.openTable(t, u.String(), name)
	testenv.Must(t, b.Migrate(t.Context()))
	b.db.MustExec("CREATE TABLE " + name + "_effects (id text)")
	return b
}

// questionWarning returns what Verify says of a server that does not show what it is running, or
// "".
func questionWarning(b *testStore) string {
	b.t.Helper()
	warnings, err := verify(b.Store)
	testenv.Must(b.t, err)
	i := slices.IndexFunc(warnings, func(w string) bool { return strings.Contains(w, "unresponsive connections are not replaced") })
	if i < 0 {
		return ""
	}
	return warnings[i]
}

func TestVerifyNamesTheViewThatTheLoginMayNotRead(t *testing.T) {
	t.Parallel()
	for _, s := range drivers("postgres") {
		admin := s.inNewDatabase(t)
		b := s.restricted(t, admin)
		b.db.SetMaxOpenConns(1)
		for _, view := range []string{"pg_stat_activity", "pg_locks", "pg_stat_replication"} {
			if got := questionWarning(b); got != "" {
				t.Errorf("%s, with all views: got %q, want no warning", s.driver, got)
			}
			admin.db.MustExec("REVOKE SELECT ON " + view + " FROM PUBLIC")
			if got := questionWarning(b); !strings.Contains(got, "view "+view) || !strings.Contains(got, "grant the user SELECT") {
				t.Errorf("%s, without %s: got %q, want a warning that says what to grant", s.driver, view, got)
			}
			admin.db.MustExec("GRANT SELECT ON " + view + " TO PUBLIC")
		}
	}
}

func TestVerifyWarnsOfAProxyThatHidesTheSessionsOfMySQL(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			b, p := s.through(t, s.restricted(t, s.open(t)))

			rewrite(p, faults.ToServer, "SELECT CONNECTION_ID()", "SELECT 400000000000001")
			if got := questionWarning(b); got != "" {
				t.Errorf("with a proxy that numbers its sessions itself: got %q, want no warning", got)
			}
			rewrite(p, faults.ToClient, "PROCESSLIST", "OTHER THING")
			if got := questionWarning(b); !strings.Contains(got, "SHOW FULL PROCESSLIST") {
				t.Errorf("with a list that lacks the asking session: got %q, want a warning that names the statement", got)
			}
		})
	}
}

// inLogin is a part of the first message of a connection to PostgreSQL. The name of the user
// follows.
var inLogin = []byte("user\x00")

func TestTransactionWhoseRequestHasArrivedInPartIsEnded(t *testing.T) {
	t.Parallel()
	s := servers["postgres/unprepared"]
	direct := s.open(t)
	b, p := s.through(t, direct)

	// The server gets the text of a statement, and then a message that is shorter than its header
	// says.
	var torn atomic.Bool
	tear := func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToServer && m.Data[0] == 'P' && !torn.Swap(true) {
			arguments := m.Data[1+binary.BigEndian.Uint32(m.Data[1:]):]
			binary.BigEndian.PutUint32(arguments[1:], 1<<16)
		}
		return faults.Pass
	}
	_, err := b.transact(impatient(t), claimOf("order"), func(context.Context) error {
		p.Handle(tear)
		return nil
	})
	if !torn.Load() || errors.Is(err, sqlconn.ErrTooLong) {
		t.Fatalf("got %v, and torn is %v; want that the store gives up the torn request", err, torn.Load())
	}

	for tick := time.Tick(20 * time.Millisecond); ; <-tick { // until the key is free
		res, err := direct.transact(t.Context(), claimOf("order"), direct.write("order"))
		testenv.Must(t, err)
		if res.Claim.Decision != driver.DecisionInFlight {
			return
		}
	}
}

func TestSlowCommitIsFoundFromAnotherDatabase(t *testing.T) {
	t.Parallel()
	s := servers["postgres/pgx"]
	direct, other := s.inNewDatabase(t), s.inNewDatabase(t)
	direct.db.MustExec("CREATE FUNCTION work() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'")
	direct.db.MustExec("CREATE CONSTRAINT TRIGGER work AFTER INSERT ON " + direct.table + "_effects " +
		"INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION work()")
	holder := direct.db.MustBegin()
	holder.MustExec("SELECT pg_advisory_xact_lock(1)")

	// New connections lead to the other database, as those for another tenant do.
	b, p := s.through(t, direct)
	w := newTraffic()
	p.Handle(func(m faults.Message) faults.Fault {
		if bytes.Contains(m.Data, inLogin) {
			copy(m.Data, bytes.ReplaceAll(m.Data, []byte(direct.table), []byte(other.table)))
		}
		return w.see(m)
	})
	go func() {
		w.awaitChecks(1)
		_ = holder.Rollback()
	}()
	if _, err := b.transact(impatient(t), claimOf("order"), b.write("order")); err != nil || w.cancels.Load() > 0 {
		t.Errorf("got %v and %d cancel requests, want a success and none", err, w.cancels.Load())
	}
}

// Under track_activities=off, the server hides its statements, so the store recognizes its own by
// the table that they lock.
func TestWaitingCallIsFoundBesideATableWithTheSameName(t *testing.T) {
	t.Parallel()
	own, onPath := newSchema(t), newSchema(t)
	openWithPath(t, onPath, "records")
	direct := openWithPath(t, onPath, own+".records")
	direct.path += "&track_activities=off"
	b, p := withoutPath.through(t, direct)

	holder := direct.db.MustBegin()
	holder.MustExec(`LOCK TABLE "` + own + `".records`)
	w := watchTraffic(p)
	go func() {
		w.awaitChecks(2)
		_ = holder.Rollback()
	}()

	var before, after int
	testenv.Must(t, b.db.Get(&before, "SELECT pg_backend_pid()"))
	_, err := b.Claim(impatient(t), claimOf("order"))
	testenv.Must(t, errors.Join(err, b.db.Get(&after, "SELECT pg_backend_pid()")))
	if after != before {
		t.Errorf("the pool's only connection has the process ID %d, want %d as before the call", after, before)
	}
}

// The check resets the role, and the login itself may have no privileges in the store's schema.
func TestSessionsAreVisibleToALoginThatNeedsItsRoleForTheSchema(t *testing.T) {
	t.Parallel()
	role, login := testenv.UniqueName(), testenv.UniqueName()
	schema := newSchema(t)
	admin := openWithPath(t, "", schema+".records")
	admin.db.MustExec("CREATE ROLE " + role + "; CREATE ROLE " + login + " LOGIN NOINHERIT PASSWORD 'plain' IN ROLE " + role)
	t.Cleanup(func() { admin.db.MustExec("DROP OWNED BY " + role + "; DROP ROLE " + login + ", " + role) })
	admin.db.MustExec(`GRANT USAGE ON SCHEMA "` + schema + `" TO ` + role)
	admin.db.MustExec(`GRANT ALL ON ALL TABLES IN SCHEMA "` + schema + `" TO ` + role)

	address, err := url.Parse(admin.path + "&role=" + role)
	testenv.Must(t, err)
	address.User = url.UserPassword(login, "plain")
	if got := questionWarning(withoutPath.openTable(t, address.String(), admin.table)); got != "" {
		t.Errorf("got %q, want no warning", got)
	}
}
