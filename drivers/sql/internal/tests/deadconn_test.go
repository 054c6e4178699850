package tests_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

// impatient returns a context in which a request is checked after half a second of silence.
func impatient(t *testing.T) context.Context {
	t.Helper()
	return wait.WithReplyTimeout(t.Context(), time.Second/2)
}

// onEachClient runs a test with each Go driver of each server.
func onEachClient(t *testing.T, test func(t *testing.T, s server)) {
	t.Helper()
	for _, name := range []string{"postgres", "postgres/pgx", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, servers[name])
		})
	}
}

// traffic tells what a store sends through a proxy.
type traffic struct {
	looks   chan struct{} // gets a value when the server has told the store what it is running
	cancels atomic.Int64  // cancel requests of PostgreSQL
}

// inAnswer matches the answer to a look. The question may be prepared already, so its text is not
// always sent.
var inAnswer = regexp.MustCompile("primary|alone|PROCESSLIST")

func newTraffic() *traffic { return &traffic{looks: make(chan struct{}, 1)} }

func watchTraffic(p *faults.Proxy) *traffic {
	w := newTraffic()
	p.Handle(w.see)
	return w
}

func (w *traffic) see(m faults.Message) faults.Fault {
	cancelCode := []byte{0x04, 0xd2, 0x16, 0x2e}
	switch {
	case m.Direction == faults.ToServer && len(m.Data) >= 8 && bytes.Equal(m.Data[4:8], cancelCode):
		w.cancels.Add(1)
	case m.Direction == faults.ToClient && inAnswer.Match(m.Data):
		select {
		case w.looks <- struct{}{}:
		default:
		}
	}
	return faults.Pass
}

// awaitChecks returns when the store has acted on the answers to n questions.
func (w *traffic) awaitChecks(n int) {
	const looks = 2 // of a question
	for range n*looks + 1 {
		<-w.looks
	}
}

// openIdle limits the pool to n connections, opens them, runs the statements on each, and leaves
// them idle.
func (b *testStore) openIdle(n int, statements ...string) {
	b.t.Helper()
	b.db.SetMaxOpenConns(n)
	b.db.SetMaxIdleConns(n)

	conns := make([]*sql.Conn, n)
	for i := range conns {
		conn, err := b.db.Conn(b.t.Context())
		testenv.Must(b.t, err)
		for _, statement := range statements {
			_, err = conn.ExecContext(b.t.Context(), statement)
			testenv.Must(b.t, err)
		}
		conns[i] = conn
	}
	for _, conn := range conns {
		testenv.Must(b.t, conn.Close())
	}
}

// lockRow locks the record of a key until unlock is called.
func (b *testStore) lockRow(id string) (unlock func()) {
	b.t.Helper()
	tx := b.db.MustBegin()
	tx.MustExec(tx.Rebind("UPDATE "+b.table+" SET attempt = attempt WHERE scope = ? AND id = ?"), []byte(key(id).Scope), []byte(id))
	unlock = func() { _ = tx.Rollback() }
	b.t.Cleanup(unlock)
	return unlock
}

func TestPoolWhoseConnectionsAreAllDeadGetsNewOnes(t *testing.T) {
	t.Parallel()
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		for _, callers := range []int{1, 12} { // one leaves connections idle, and twelve exhaust the pool
			b, p := s.through(t, s.open(t))
			b.openIdle(4)
			p.Silence(faults.ToServer, faults.ToClient)

			var all sync.WaitGroup
			for i := range callers {
				all.Go(func() {
					res, err := b.Claim(impatient(t), claimOf(fmt.Sprint("order-", i)))
					if err != nil || res.Decision != driver.DecisionClaimed {
						t.Errorf("with %d callers: got %v, %v; want a granted claim", callers, res.Decision, err)
					}
				})
			}
			all.Wait()
			if size := b.db.Stats().MaxOpenConnections; size != 4 {
				t.Errorf("the pool has the limit %d, want its own of 4", size)
			}
			p.Cut()
		}
	})
}

func TestRequestThatWaitsForALockKeepsItsConnection(t *testing.T) {
	t.Parallel()
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		direct := s.open(t)
		b, p := s.through(t, direct)
		b.openIdle(3)
		claim := claimOf("locked")
		b.mustClaim(claim, driver.DecisionClaimed)
		unlock := direct.lockRow("locked")

		w := watchTraffic(p)
		go func() {
			w.awaitChecks(2)
			unlock()
		}()
		res, err := b.Complete(impatient(t), completionOf(claim, "x"))
		if err != nil || res.Already || w.cancels.Load() > 0 {
			t.Errorf("got %+v, %v and %d cancel requests; want that the first try completes the record", res, err, w.cancels.Load())
		}
	})
}

func TestCallersThatLeaveALockedKeyDoNotUseUpThePool(t *testing.T) {
	t.Parallel()
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		direct := s.open(t)
		b, _ := s.through(t, direct)
		b.openIdle(2)
		claim := claimOf("locked")
		b.mustClaim(claim, driver.DecisionClaimed)
		direct.lockRow("locked")

		for range 4 {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			_, err := b.Renew(ctx, renewalOf(claim, time.Hour))
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want the end of the context", err)
			}
		}
		b.mustClaim(claimOf("other"), driver.DecisionClaimed)
	})
}

func TestOwnTokenIsConfirmedByAWrite(t *testing.T) {
	t.Parallel()
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		b, p := s.through(t, s.open(t))
		leased, transacted := claimOf("leased"), claimOf("transacted")
		requests := []struct {
			name string
			send func() error
		}{
			{"claim", func() error { _, err := b.Claim(t.Context(), leased); return err }},
			{"completion", func() error { _, err := b.Complete(t.Context(), completionOf(leased, "x")); return err }},
			{"transaction", func() error { _, err := b.transact(t.Context(), transacted, b.write("x")); return err }},
		}
		for _, r := range requests {
			p.Handle(nil)
			testenv.Must(t, r.send())

			p.Handle(func(m faults.Message) faults.Fault { // reads work, and no commit is acknowledged
				text := strings.ToLower(string(m.Data))
				if m.Direction == faults.ToServer && (strings.HasSuffix(text, "commit") || strings.HasSuffix(text, "commit\x00")) {
					return faults.CutBefore
				}
				return faults.Pass
			})
			if err := r.send(); !errors.Is(err, driver.ErrUnknown) {
				t.Errorf("the repeated %s returned %v, want ErrUnknown", r.name, err)
			}
			p.Handle(nil)
			testenv.Must(t, r.send())
		}
		if res := b.mustClaim(claimOf("leased"), driver.DecisionCompleted); res.Attempt != 1 {
			t.Errorf("after the confirmations, the attempt is %d, want 1", res.Attempt)
		}
	})
}

func TestWriteThatWaitsForAStandbyIsNotCancelled(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for the watchdog")
	direct := servers["postgres"].own(t, testenv.NewPrivate(t, testenv.Postgres))
	direct.db.MustExec("ALTER SYSTEM SET synchronous_standby_names = 'away'")
	direct.db.MustExec("SELECT pg_reload_conf()")
	for warned := false; !warned; { // until the server has read the setting
		warnings, err := verify(direct.Store)
		testenv.Must(t, err)
		warned = strings.Contains(strings.Join(warnings, " "), "0 are connected")
	}

	for _, s := range drivers("postgres") {
		b, p := s.through(t, direct)
		b.openIdle(4)
		w := watchTraffic(p)
		ctx, leave := context.WithCancel(impatient(t))
		go func() {
			w.awaitChecks(1)
			leave()
		}()
		if _, err := b.Claim(ctx, claimOf(s.driver)); !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: got %v, want the end of the context", s.driver, err)
		}
		w.awaitChecks(2)

		res, err := direct.Inspect(t.Context(), driver.InspectParams{Key: key(s.driver)})
		if err != nil || res.Found || w.cancels.Load() > 0 {
			t.Errorf("%s: got %+v, %v after %d cancel requests; want that nobody sees the claim", s.driver, res, err, w.cancels.Load())
		}
		p.Handle(func(faults.Message) faults.Fault { return faults.CutBefore })
		p.Cut()
	}
}

func TestStoreLeavesConnectionsThatOnlyRead(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it runs again after a stall")

	// The store spends at most this long on closing idle connections, so on a stalled machine it
	// may leave some open.
	const discardTimeout = 100 * time.Millisecond
	const maxTries = 10

	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		demote := "SET default_transaction_read_only = on"
		if s.isMySQL() {
			demote = "SET SESSION TRANSACTION READ ONLY"
		}
		for name, call := range map[string]func(b *testStore) error{
			"claim": func(b *testStore) error { _, err := b.Claim(t.Context(), claimOf("order")); return err },
			"transaction": func(b *testStore) error {
				_, err := b.transact(t.Context(), claimOf("order"), b.write("order"))
				return err
			},
		} {
			for try := 1; ; try++ {
				b, _ := s.through(t, s.open(t))
				b.openIdle(5, demote)
				began := time.Now()
				err := call(b)
				if err == nil {
					break
				}
				if time.Since(began) < discardTimeout || try == maxTries {
					t.Fatalf("%s: got %v, want a success on a new connection", name, err)
				}
				t.Logf("inconclusive because of a stall: the %s runs again after %v", name, err)
			}
		}
	})
}

func TestRefusalOfADeferredTriggerIsAnAnswer(t *testing.T) {
	t.Parallel()
	for _, s := range drivers("postgres") {
		for _, code := range []string{"P0001", "U0001", "23514"} {
			b := s.open(t)
			b.db.MustExec("CREATE FUNCTION " + b.table + "_refuse() RETURNS trigger LANGUAGE plpgsql AS " +
				"$$ BEGIN RAISE EXCEPTION 'no' USING ERRCODE = '" + code + "'; END $$")
			t.Cleanup(func() { b.db.MustExec("DROP FUNCTION " + b.table + "_refuse CASCADE") })
			b.db.MustExec("CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON " + b.table + "_effects " +
				"INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION " + b.table + "_refuse()")

			_, err := b.transact(t.Context(), claimOf("order"), b.write("order"))
			if err == nil || errors.Is(err, driver.ErrUnknown) || errors.Is(err, driver.ErrConflict) {
				t.Errorf("%s, %s: got %v, want the error of the trigger, which is neither unknown nor a conflict", s.driver, code, err)
			}
		}
	}
}

func TestServerWithoutAFreeConnectionIsAskedThroughThePool(t *testing.T) {
	t.Parallel()
	for _, s := range drivers("postgres") {
		b, p := s.through(t, s.open(t))
		b.openIdle(3)

		// The first statement is lost. New connections are refused from then on, until the server
		// has been asked.
		lost, asked := false, false
		p.Handle(func(m faults.Message) faults.Fault {
			asked = asked || bytes.Contains(m.Data, []byte("pg_stat_activity"))
			switch {
			case m.Direction != faults.ToServer || asked:
			case bytes.Contains(m.Data, []byte("user\x00")):
				return faults.CutBefore
			case !lost && bytes.Contains(m.Data, []byte(b.table)):
				lost = true
				return faults.Stall
			}
			return faults.Pass
		})
		res, err := b.Claim(impatient(t), claimOf("order"))
		if err != nil || res.Decision != driver.DecisionClaimed {
			t.Errorf("%s: got %v, %v; want a granted claim", s.driver, res.Decision, err)
		}
		p.Cut()
	}
}
