package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// The failed transaction must also leave its connection ready for the next call.
func TestKeyIsFreeAsSoonAsItsTransactionFails(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		shared := s.open(t)
		errFailed := errors.New("failed")
		for end, f := range map[string]func(ctx context.Context, cancel func()) error{
			"failure":   func(context.Context, func()) error { return errFailed },
			"panic":     func(context.Context, func()) error { panic(errFailed) },
			"Goexit":    func(context.Context, func()) error { runtime.Goexit(); return nil },
			"cancelled": func(ctx context.Context, cancel func()) error { cancel(); return ctx.Err() },
			"cancelled in a statement": func(ctx context.Context, cancel func()) error {
				cancel()
				return shared.write("x")(ctx)
			},
			"rolled back": func(ctx context.Context, _ func()) error {
				tx, _ := idemsql.Tx(ctx)
				return tx.Rollback()
			},
			"rolled back by a statement": func(ctx context.Context, _ func()) error {
				tx, _ := idemsql.Tx(ctx)
				_, err := tx.ExecContext(ctx, "ROLLBACK")
				return err
			},
			"a bad statement": func(ctx context.Context, _ func()) error {
				tx, _ := idemsql.Tx(ctx)
				_, err := tx.ExecContext(ctx, "NONSENSE")
				return err
			},
		} {
			oneConn := s.openWithOneConn(t, shared)
			done := make(chan struct{})
			go func() {
				defer close(done)
				defer func() { _ = recover() }()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, err := oneConn.transact(ctx, claimOf(end), func(ctx context.Context) error { return f(ctx, cancel) })
				if err == nil {
					t.Errorf("%s: the transaction succeeded", end)
				}
			}()
			<-done
			// The pool has only one connection, so this call uses the same one.
			_, err := oneConn.transact(t.Context(), claimOf("after "+end), oneConn.write("after "+end))
			testenv.Must(t, err)
			res, err := shared.transact(t.Context(), claimOf(end), shared.write(end))
			if err != nil || res.Claim.Decision != driver.DecisionClaimed || shared.count(end) != 1 {
				t.Errorf("%s: a call on another connection got %v, %v, and there are %d effects", end, res.Claim.Decision, err, shared.count(end))
			}
		}
	})
}

// The effect is committed, so the outcome must be stored too. That must also work if the pool has
// only one connection.
func TestOutcomeIsStoredAlthoughTheFunctionHasCommittedItsTransaction(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		oneConn := s.openWithOneConn(t, s.open(t))
		_, err := oneConn.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			return errors.Join(oneConn.write("x")(ctx), tx.Commit())
		})
		if err == nil || !strings.Contains(err.Error(), "the function has committed its transaction") {
			t.Errorf("the call returned %v", err)
		}
		oneConn.mustClaim(claimOf("x"), driver.DecisionCompleted)
	})
}

// A takeover can lock its key several times, and must release all of these locks.
func TestTakeoverReleasesAllItsLocks(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		shared := s.open(t)
		oneConn := s.openWithOneConn(t, shared)
		for i := range 5 {
			p := claimOf(fmt.Sprint("x", i))
			p.Lease = time.Millisecond
			shared.mustClaim(p, driver.DecisionClaimed)
			time.Sleep(5 * time.Millisecond)
			q := claimOf(p.Key.ID)
			q.Lease = time.Millisecond
			_, err := oneConn.transact(t.Context(), q, oneConn.write(p.Key.ID))
			testenv.Must(t, err)
			res, err := shared.transact(t.Context(), claimOf(p.Key.ID), nil)
			if err != nil || res.Claim.Decision != driver.DecisionCompleted {
				t.Errorf("after the takeover, a duplicate on another connection got %v, %v; want Completed", res.Claim.Decision, err)
			}
		}
		if s.isMySQL() {
			var name sql.NullString
			testenv.Must(t, oneConn.db.Get(&name, "SELECT RELEASE_ALL_LOCKS()"))
			if name.String != "0" {
				t.Errorf("%s locks are left on the connection", name.String)
			}
		}
	})
}

func TestCallsSucceedAlthoughTheServerHasClosedIdleConnections(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		shared := s.open(t)
		few := s.openTable(t, shared.path, shared.table)
		few.db.SetMaxOpenConns(3)
		few.db.SetMaxIdleConns(3)
		for round := range 4 {
			few.db.SetMaxIdleConns(0) // closes the connections that are left from the previous round
			few.db.SetMaxIdleConns(3)
			s.kick(t, shared, few, 3)
			id := strconv.Itoa(round)
			if round%2 == 0 {
				_, err := few.transact(t.Context(), claimOf(id), few.write(id))
				testenv.Must(t, err)
				continue
			}
			p := claimOf(id)
			few.mustClaim(p, driver.DecisionClaimed)
			few.mustComplete(p, "x")
		}
	})
}

// kick makes the server close n connections, and leaves the broken connections in the pool.
func (s server) kick(t *testing.T, shared, few *testStore, n int) {
	t.Helper()
	id, end := "SELECT pg_backend_pid()", "SELECT pg_terminate_backend(%d)"
	if s.isMySQL() {
		id, end = "SELECT CONNECTION_ID()", "KILL %d"
	}
	conns := make([]*sqlx.Conn, n)
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for i := range conns {
		c, err := few.db.Connx(t.Context())
		testenv.Must(t, err)
		conns[i] = c
		var session int64
		testenv.Must(t, c.GetContext(t.Context(), &session, id))
		_, err = shared.db.ExecContext(t.Context(), fmt.Sprintf(end, session))
		testenv.Must(t, err)
	}
}

func TestSecondPoolRenewsLeasesWhileAllConnectionsAreInUse(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		shared := s.open(t)
		second, err := sqlx.Open(s.driver, shared.path)
		testenv.Must(t, err)
		t.Cleanup(func() { _ = second.Close() })
		oneConn := s.openWithOneConn(t, shared, idemsql.WithSecondPool(second))
		p := claimOf("x")
		oneConn.mustClaim(p, driver.DecisionClaimed)
		c, err := oneConn.db.Connx(t.Context())
		testenv.Must(t, err)
		defer c.Close()
		res, err := oneConn.Renew(t.Context(), renewalOf(p, time.Hour))
		if err != nil || res.LeaseLeft < 59*time.Minute {
			t.Errorf("the renewal returned %v, %v", res.LeaseLeft, err)
		}
	})
	if _, err := idemsql.New(t.Context(), setup(t).db, idemsql.WithSecondPool[*sqlx.DB](nil)); err == nil {
		t.Error("New accepted a nil pool")
	}
}

func TestPostgreSQLEndsTheTransactionOfALostClient(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	for server, want := range map[string]string{"0": "15min", "1h": "1h"} {
		b.db.SetMaxOpenConns(1)
		b.db.MustExec("SET idle_in_transaction_session_timeout = '" + server + "'")
		_, err := b.transact(t.Context(), claimOf("the server's limit is "+server), func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			var limit string
			testenv.Must(t, tx.GetContext(ctx, &limit, "SHOW idle_in_transaction_session_timeout"))
			if limit != want {
				t.Errorf("with a limit of %s on the server, the limit of the transaction is %s, want %s", server, limit, want)
			}
			return nil
		})
		testenv.Must(t, err)
	}
}
