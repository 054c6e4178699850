package tests_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// TestDuplicatesOfALongTransactionDoNotWaitInTheServer makes 50 duplicate calls, each with
// WithWait(200 ms), while the ExactlyOnce function of their key runs. They use another pool, of 5
// connections. They must return in time, must not delay calls of other keys, and must not wait for
// a lock in the server.
func TestDuplicatesOfALongTransactionDoNotWaitInTheServer(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		other := s.openTable(t, b.path, b.table)
		other.db.SetMaxOpenConns(5)
		other.db.SetMaxIdleConns(5)
		mine, theirs := exactlyOnceOn(t, b.Store), exactlyOnceOn(t, other.Store)
		ctx := t.Context()
		entered, answered, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		go func() {
			_, err := idem.Execute(ctx, "long", func(ctx context.Context) (int, error) {
				err := b.write("long")(ctx)
				close(entered)
				<-answered // the test hangs if a call waits for this transaction
				return 1, err
			}, idem.On(mine))
			done <- err
		}()
		<-entered
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() {
				_, err := idem.Execute(ctx, "long", func(context.Context) (int, error) { return 0, errors.New("it ran") },
					idem.On(theirs), idem.WithWait(200*time.Millisecond))
				if !errors.Is(err, idem.ErrInProgress) {
					t.Errorf("a duplicate returned %v, want ErrInProgress", err)
				}
			})
		}
		for i := range 10 { // while the duplicates wait
			_, err := idem.Execute(ctx, fmt.Sprint("other", i), func(ctx context.Context) (int, error) {
				return 1, other.write("other")(ctx)
			}, idem.On(theirs))
			if err != nil {
				t.Errorf("a call of another key returned %v", err)
			}
		}
		if n := b.waiting(s); n != 0 {
			t.Errorf("%d sessions wait in the server", n)
		}
		all.Wait()
		if n := b.waiting(s); n != 0 {
			t.Errorf("%d sessions still wait in the server after the duplicates have returned", n)
		}
		close(answered)
		testenv.Must(t, <-done)
		if n := b.count("long"); n != 1 || b.count("other") != 10 {
			t.Errorf("%d effects of the long call and %d of the others, want 1 and 10", n, b.count("other"))
		}
	})
}

// waiting returns the number of sessions that wait for a lock on this table.
func (b *testStore) waiting(s server) (n int) {
	b.t.Helper()
	query := "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%' || $1 || '%'"
	switch {
	case s.backend == testenv.MySQL:
		query = "SELECT count(*) FROM performance_schema.data_locks WHERE lock_status = 'WAITING' AND object_name = ?"
	case s.isMySQL():
		query = "SELECT count(*) FROM information_schema.innodb_lock_waits AS w JOIN information_schema.innodb_locks AS l " +
			"ON l.lock_id = w.requested_lock_id WHERE l.lock_table LIKE CONCAT('%', ?, '%')"
	}
	testenv.Must(b.t, b.db.Get(&n, query, b.table))
	return n
}

func TestConcurrentClaimsOfNeighbouringKeysDoNotDeadlock(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		for round := range 6 {
			start := make(chan struct{})
			var all sync.WaitGroup
			for i := range 50 {
				id := fmt.Sprintf("%d-%03d", round, i)
				all.Go(func() {
					<-start
					if round%2 == 0 {
						if _, err := b.transact(t.Context(), claimOf(id), b.write(id)); err != nil {
							t.Errorf("Transact of %s returned %v", id, err)
						}
						return
					}
					p := claimOf(id)
					_, err := b.Claim(t.Context(), p)
					if err == nil {
						_, err = b.Complete(t.Context(), completionOf(p, "x"))
					}
					if err != nil {
						t.Errorf("Claim or Complete of %s returned %v", id, err)
					}
				})
			}
			close(start)
			all.Wait()
		}
	})
}

func TestPurgeDoesNotWaitForALongTransaction(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.expired(s, 10)
		_, err := b.transact(t.Context(), driver.ClaimParams{
			Key: driver.Key{Scope: "purged", ID: "3"}, Token: stores.NewToken(), Lease: time.Minute, OnLapse: driver.TakeOver,
			Guarantee: driver.ExactlyOnce, Format: 1,
		}, func(ctx context.Context) error {
			res, err := b.Purge(context.WithoutCancel(ctx), driver.PurgeParams{Limit: 100})
			if err != nil || res.Purged != 9 { // a purge that waited for the transaction would return an error
				t.Errorf("%d records were purged, %v; want 9", res.Purged, err)
			}
			return errors.New("roll back")
		})
		if err == nil {
			t.Error("the transaction was committed")
		}
	})
}

func TestJoinedCallIsCommittedOrRolledBackWithItsTransactionOnServers(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		for _, commit := range []bool{false, true} {
			tx, err := b.db.Beginx()
			testenv.Must(t, err)
			ctx := b.Join(t.Context(), tx)
			for _, scope := range []string{"one", "two"} {
				p := claimOf("x")
				p.Key.Scope = scope
				res, err := b.transact(ctx, p, b.write("x"))
				if err != nil || !res.Claim.Joined || res.Claim.Decision != driver.DecisionClaimed {
					t.Errorf("commit %v, %s: %+v, %v", commit, scope, res.Claim, err)
				}
			}
			want := 0
			if commit {
				testenv.Must(t, tx.Commit())
				want = 2
			} else {
				testenv.Must(t, tx.Rollback())
			}
			if n := b.count("x"); n != want {
				t.Errorf("commit %v: there are %d effects", commit, n)
			}
		}
	})
}

func TestSeveralProcessesMayMigrateAServerAtTheSameTime(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		table := b.table + "_m"
		t.Cleanup(func() {
			b.db.MustExec("DROP TABLE IF EXISTS " + table)
			b.db.MustExec("DROP TABLE IF EXISTS " + table + "_version")
		})
		fresh := s.openTable(t, b.path, table)
		if _, err := verify(fresh.Store, driver.AtMostOnce); !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "call Migrate") {
			t.Errorf("Verify without a table returned %v", err)
		}
		var all []*exec.Cmd
		for range 3 {
			cmd := migratingChild.Command(t, strings.Join([]string{s.driver, b.path, table}, "\n"))
			cmd.Stderr = os.Stderr
			testenv.Must(t, cmd.Start())
			all = append(all, cmd)
		}
		for _, cmd := range all {
			if err := cmd.Wait(); err != nil {
				t.Errorf("a process could not migrate: %v", err)
			}
		}
		_, err := verify(fresh.Store, driver.AtMostOnce)
		testenv.Must(t, err)
		fresh.mustClaim(claimOf("x"), driver.DecisionClaimed)
		b.mustClaim(claimOf("x"), driver.DecisionClaimed)
		b.db.MustExec("INSERT INTO " + table + "_version (version) VALUES (99)")
		if _, err := verify(fresh.Store); !errors.Is(err, driver.ErrUnfit) {
			t.Errorf("Verify of a later schema returned %v", err)
		}
	})
}

// migrateServer does the same as migrateProcess on a server. The lines of spec are the Go driver,
// the DSN and the table.
func migrateServer(spec string) error {
	part := strings.Split(spec, "\n")
	db, err := sqlx.Open(part[0], part[1])
	if err != nil {
		return err
	}
	defer db.Close()
	s, err := idemsql.New(context.Background(), db, idemsql.WithTable(part[2]))
	if err == nil {
		err = s.Migrate(context.Background())
	}
	return err
}
