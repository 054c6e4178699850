package tests_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/stores"
)

var sqlServers = []testenv.Name{testenv.Postgres, testenv.MySQL}

// urlOf returns the URL of a new store, without parameters.
func urlOf(t *testing.T, name testenv.Name) url.URL {
	t.Helper()
	place := allstores.NewPlace(t, name)
	parsed, err := stores.Parse(place.DSN)
	testenv.Must(t, err)
	u, err := url.Parse(parsed.Address)
	testenv.Must(t, err)
	u.RawQuery = ""
	u.ForceQuery = false
	u.Fragment = place.Table
	return *u
}

// patientHandshake keeps a short Timeout from limiting handshakes, which a loaded machine may need
// longer for.
var patientHandshake = map[testenv.Name]string{testenv.Postgres: "&connect_timeout=20", testenv.MySQL: "&timeout=17s", testenv.MariaDB: "&timeout=17s"}

// behindProxy returns the address of a new store, whose messages a proxy can read.
func behindProxy(t *testing.T, name testenv.Name) (string, *faults.Proxy) {
	t.Helper()
	u := urlOf(t, name)
	proxy, err := faults.NewProxy(u.Host)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	u.Host = proxy.Addr()
	u.RawQuery = "sslmode=disable" + patientHandshake[name]
	return u.String(), proxy
}

// stallAt makes a connection silent when it carries the text. The channel then gets a value.
func stallAt(proxy *faults.Proxy, text string) <-chan struct{} {
	stalled := make(chan struct{}, 100)
	proxy.Handle(func(m faults.Message) faults.Fault {
		if m.Direction != faults.ToServer || !bytes.Contains(m.Data, []byte(text)) {
			return faults.Pass
		}
		stalled <- struct{}{}
		return faults.Stall
	})
	return stalled
}

func poolOf(store stores.Store) *sql.DB { return store.Driver.(*idemsql.Store).DB().DB }

// short is a Timeout after which the server is asked several times during a slow statement.
const short = 3 * time.Second

func TestSilentConnectionDoesNotKeepItsPlaceInThePool(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for real timeouts")
	address, proxy := behindProxy(t, testenv.Postgres)
	db := poolOf(open(t, address, stores.Options{MaxConnections: 1, Timeout: time.Hour}))

	stallAt(proxy, "lost")
	var timeout net.Error
	if _, err := db.ExecContext(t.Context(), "SELECT 'lost'"); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("got %v, want a timeout", err)
	}
	testenv.Must(t, db.PingContext(t.Context()))
	if got := db.Stats().MaxOpenConnections; got != 1 {
		t.Errorf("got a limit of %d connections, want 1", got)
	}
}

func TestRequestToASilentServerEndsWithoutADeadline(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for real timeouts")
	allstores.Each(t, sqlServers, func(t *testing.T, name testenv.Name) {
		t.Helper()
		address, proxy := behindProxy(t, name)
		db := poolOf(open(t, address, stores.Options{Timeout: short}))

		stallAt(proxy, "")
		if _, err := db.ExecContext(t.Context(), "SELECT 1"); err == nil {
			t.Error("got no error, want one")
		}
	})
}

func TestSlowStatementIsNotTakenForSilence(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for the watchdog")
	slow := map[testenv.Name]string{
		testenv.Postgres: "SELECT pg_sleep(12)", testenv.MySQL: "SELECT SLEEP(12)", testenv.MariaDB: "SELECT SLEEP(12)",
	}
	allstores.Each(t, append([]testenv.Name{testenv.MariaDB}, sqlServers...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		address, _ := behindProxy(t, name)
		_, err := poolOf(open(t, address, stores.Options{Timeout: short})).ExecContext(t.Context(), slow[name])
		testenv.Must(t, err)
	})
}

func TestCloseEndsRequestsToASilentServer(t *testing.T) {
	t.Parallel()
	allstores.Each(t, append([]testenv.Name{testenv.Redis}, sqlServers...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		address, proxy := behindProxy(t, name)
		store := open(t, address, stores.Options{Timeout: time.Hour})
		op := fixtures.Operation(t, "payments", store.Driver, idem.AtLeastOnce)
		pay := func(context.Context) error { return nil }
		testenv.Must(t, idem.Do(t.Context(), "prepares statements", pay, idem.On(op)))

		stalled := stallAt(proxy, "")
		ended := make(chan error, 1)
		go func() { ended <- idem.Do(t.Context(), "waits", pay, idem.On(op)) }()
		<-stalled

		testenv.Must(t, store.Close())
		if err := <-ended; !errors.Is(err, idem.ErrStore) {
			t.Errorf("got %v, want ErrStore", err)
		}
	})
}

func TestOfSeveralHostsOneThatAnswersIsUsed(t *testing.T) {
	t.Parallel()
	allstores.Each(t, sqlServers, func(t *testing.T, name testenv.Name) {
		t.Helper()
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		testenv.Must(t, err)
		defer silent.Close()

		u := urlOf(t, name)
		direct := u.String()
		wantSameStore(t, direct, strings.Replace(direct, u.Host, testenv.Nobody+","+silent.Addr().String()+","+u.Host, 1))
	})
}

func TestHostMustHaveTheRoleThatTheURLAsksFor(t *testing.T) {
	t.Parallel()
	u := urlOf(t, testenv.Postgres)
	const readOnly = "&options=-c%20default_transaction_read_only%3Don"

	for parameters, opens := range map[string]bool{
		"read-write": true, "primary": true, "prefer-standby": true, "any" + readOnly: true, "read-only" + readOnly: true,
		"standby": false, "read-only": false, "read-write" + readOnly: false, "writable": false,
	} {
		u.RawQuery = "target_session_attrs=" + parameters
		for _, hosts := range []string{u.Host, u.Host + "," + u.Host} {
			store, err := stores.Open(t.Context(), strings.Replace(u.String(), u.Host, hosts, 1), stores.Options{Existing: true})
			if err == nil {
				testenv.Must(t, store.Close())
			}
			if (err == nil) != opens || err != nil && !strings.Contains(err.Error(), "target_session_attrs") {
				t.Errorf("%s on %s: got %v, want it to open: %v", parameters, hosts, err, opens)
			}
		}
	}
}

func TestPoolOfMySQLGetsItsConnectionBackAfterALostCommit(t *testing.T) {
	t.Parallel()
	address, proxy := behindProxy(t, testenv.MySQL)
	store := open(t, address, stores.Options{MaxConnections: 1, Timeout: time.Hour})
	op := fixtures.Operation(t, "payments", store.Driver, idem.ExactlyOnce)

	var committed, lost bool
	proxy.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToClient && committed && !lost {
			lost = true
			return faults.Stall
		}
		committed = committed || m.Direction == faults.ToServer && bytes.HasSuffix(m.Data, []byte("COMMIT"))
		return faults.Pass
	})
	runs := 0
	pay := func(context.Context) error { runs++; return nil }
	if err := idem.Do(t.Context(), "pay-42", pay, idem.On(op)); err != nil && !errors.Is(err, idem.ErrOutcomeUnknown) {
		t.Fatalf("got %v, want a success or an unknown outcome", err)
	}

	testenv.Must(t, poolOf(store).PingContext(t.Context()))
	proxy.Handle(nil)
	if !lost || runs != 1 {
		t.Errorf("got %d runs, and a lost reply is %v; want one run, and a lost reply", runs, lost)
	}
}
