package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/differential"
)

// These tests show that a call doesn't wait by making it while the other transaction stays open.

// onEachLevel runs a test with a bank on each server and at each isolation level.
func onEachLevel(t *testing.T, test func(t *testing.T, b *bank)) {
	t.Helper()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		for _, level := range explicitLevels {
			t.Run(level.String(), func(t *testing.T) { test(t, openBank(t, s.backend, level, "")) })
		}
	})
}

// pay returns a body that makes a call as a new process would, so that only the database can tell
// it about other calls.
func (b *bank) pay(key string, fn differential.Body) differential.Body {
	op := b.operation("payments", b.newStore(), idem.ExactlyOnce)
	return func(ctx context.Context) error { return idem.Do(ctx, key, fn, idem.On(op)) }
}

var errRanAgain = errors.New("the function ran again")

func mustNotRun(context.Context) error { return errRanAgain }

func TestReplayInAnOpenTransactionHoldsUpNoOtherCall(t *testing.T) {
	t.Parallel()
	onEachLevel(t, func(t *testing.T, b *bank) {
		t.Helper()
		testenv.Must(t, b.pay("order-5", useTx)(t.Context()))
		replay := b.pay("order-5", mustNotRun)

		for _, open := range []position{joined, nested} {
			testenv.Must(t, b.enter(open, func(ctx context.Context) error {
				testenv.Must(t, replay(ctx))
				for _, p := range allPositions {
					if err := b.enter(p, replay); err != nil {
						t.Errorf("a %s replay beside a %s replay returned %v", p, open, err)
					}
				}
				for _, neighbor := range []string{"order-4 after ", "order-6 after "} {
					testenv.Must(t, b.pay(neighbor+string(open), useTx)(t.Context()))
				}
				return nil
			}))
		}
	})
}

func TestNestedDuplicateOfARunningKeyReturnsImmediatelyAndLeavesItsTransactionUsable(t *testing.T) {
	t.Parallel()
	onEachLevel(t, func(t *testing.T, b *bank) {
		t.Helper()
		duplicate, next := b.pay("order-1", mustNotRun), b.pay("order-2", useTx)
		testenv.Must(t, b.enter(nested, b.pay("order-1", func(context.Context) error {
			return b.enter(nested, func(ctx context.Context) error {
				if err := duplicate(ctx); !errors.Is(err, idem.ErrInProgress) {
					t.Errorf("the duplicate returned %v, want ErrInProgress", err)
				}
				return next(t.Context())
			})
		})))
	})
}

// A savepoint's rollback doesn't release a named lock, so the first transaction still holds the
// lock of a key that it isn't running.
func TestNestedCallRunsAKeyThatAnOpenTransactionRolledBackOnInnoDB(t *testing.T) {
	t.Parallel()
	for _, server := range []testenv.Name{testenv.MySQL, testenv.MariaDB} {
		t.Run(string(server), func(t *testing.T) {
			t.Parallel()
			b := openBank(t, server, sql.LevelReadCommitted, "")
			runs := 0
			failing := b.pay("order-1", func(context.Context) error { return errEffect })
			counted := b.pay("order-1", func(ctx context.Context) error {
				runs++
				return useTx(ctx)
			})

			testenv.Must(t, b.enter(nested, func(ctx context.Context) error {
				if err := failing(ctx); !errors.Is(err, errEffect) {
					t.Errorf("the first call returned %v, want its function's error", err)
				}
				return errors.Join(b.enter(nested, counted), counted(ctx))
			}))
			if runs != 1 {
				t.Errorf("the function ran %d times, want once", runs)
			}
		})
	}
}

func TestJoinedReplayKeepsNoAdvisoryLockOnPostgres(t *testing.T) {
	t.Parallel()
	b := openBank(t, testenv.Postgres, sql.LevelSerializable, "")
	testenv.Must(t, b.pay("order-1", useTx)(t.Context()))
	replay := b.pay("order-1", mustNotRun)

	testenv.Must(t, b.enter(joined, func(ctx context.Context) error {
		testenv.Must(t, replay(ctx))
		locks, err := b.Client.Number(ctx, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()")
		if locks != 0 {
			t.Errorf("the transaction holds %d advisory locks, want none", locks)
		}
		return err
	}))
}

// At SERIALIZABLE, a predicate lock on a page of the index makes its transaction conflict with
// every claim in that page.
func TestClaimOfANewKeyTakesNoPredicateLockOnPostgres(t *testing.T) {
	t.Parallel()
	b := openBank(t, testenv.Postgres, sql.LevelSerializable, "")
	db, withTable, withoutTable := b.store.DB(), testenv.UniqueName(), testenv.UniqueName()
	db.MustExec("CREATE SCHEMA " + withTable + "; CREATE SCHEMA " + withoutTable)
	t.Cleanup(func() { db.MustExec("DROP SCHEMA " + withTable + ", " + withoutTable + " CASCADE") })
	db.MustExec("CREATE TABLE " + withTable + "." + b.Prefix + " (LIKE " + b.Prefix + " INCLUDING ALL)")

	for name, searchPath := range map[string]string{"no tenant": "DEFAULT", "a tenant with a table": withTable, "a tenant without one": withoutTable} {
		for _, p := range []position{joined, nested} {
			call := b.pay(newID(), func(ctx context.Context) error {
				locks, err := b.Client.Number(ctx, `SELECT count(*) FROM pg_locks WHERE mode = 'SIReadLock' AND virtualtransaction IN (
					SELECT virtualtransaction FROM pg_locks WHERE locktype = 'virtualxid' AND pid = pg_backend_pid())`)
				if locks != 0 {
					t.Errorf("a %s call of %s took %d predicate locks, want none", p, name, locks)
				}
				return err
			})
			testenv.Must(t, b.enter(p, func(ctx context.Context) error {
				testenv.Must(t, testenv.ErrorOf(b.Client.Exec(ctx, "SET LOCAL search_path = "+searchPath)))
				return call(ctx)
			}))
		}
	}
}

// checkOnlyReplaysWork checks a joined transaction that can't write, on a table in which the key
// "done" is completed.
func checkOnlyReplaysWork(t *testing.T, b *testStore, options *sql.TxOptions) {
	t.Helper()
	tx := b.db.MustBeginTx(t.Context(), options)
	defer func() { _ = tx.Rollback() }()
	ctx := b.Join(t.Context(), tx)

	for range 2 {
		res, err := b.transact(ctx, claimOf("done"), mustNotRun)
		if err != nil || res.Claim.Decision != driver.DecisionCompleted || string(res.Claim.Outcome) != "done" || !res.Claim.Joined {
			t.Errorf("the replay returned %+v and %v, want the stored outcome", res.Claim, err)
		}
	}
	if _, err := b.transact(ctx, claimOf("new"), mustNotRun); err == nil || errors.Is(err, errRanAgain) {
		t.Errorf("the call of a new key returned %v, want the database's error", err)
	}
}

func TestJoinedReplayWorksInAReadOnlyTransaction(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.mustTransactOnce("done")
		for _, level := range explicitLevels {
			checkOnlyReplaysWork(t, b, &sql.TxOptions{Isolation: level, ReadOnly: true})
		}
	})
}

// Programs often connect to a replica as such a user, and the server checks privileges before
// anything else.
func TestJoinedReplayWorksForAUserWhoCanOnlySelect(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			b := s.open(t)
			b.mustTransactOnce("done")

			config, err := mysql.ParseDSN(b.path)
			testenv.Must(t, err)
			config.User, config.Passwd = "reader_"+strings.ToLower(newID()[:8]), "reader"
			account := "'" + config.User + "'@'%'"
			b.db.MustExec("CREATE USER " + account + " IDENTIFIED BY 'reader'")
			t.Cleanup(func() { b.db.MustExec("DROP USER " + account) })
			b.db.MustExec("GRANT SELECT ON " + config.DBName + "." + b.table + " TO " + account)

			checkOnlyReplaysWork(t, s.openTable(t, config.FormatDSN(), b.table), nil)
		})
	}
}

func TestJoinedReplayWorksForARoleThatCanOnlySelectOnPostgres(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	b.mustTransactOnce("done")
	role := testenv.UniqueName()
	b.db.MustExec("CREATE ROLE " + role + "; GRANT SELECT ON " + b.table + " TO " + role)
	t.Cleanup(func() { b.db.MustExec("DROP OWNED BY " + role + "; DROP ROLE " + role) })

	reader := s.openTable(t, b.path+"&role="+role, b.table)
	for _, level := range explicitLevels {
		checkOnlyReplaysWork(t, reader, &sql.TxOptions{Isolation: level})
	}
}

func TestJoinedReplayWorksOnAReadOnlyServer(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "making a private server read-only")
	s := servers["mysql"]
	b := s.own(t, testenv.NewPrivate(t, testenv.MySQL))
	b.mustTransactOnce("done")
	b.db.MustExec("SET GLOBAL super_read_only = ON")
	checkOnlyReplaysWork(t, b, nil)
}

func (b *testStore) mustTransactOnce(id string) {
	b.t.Helper()
	_, err := b.transact(b.t.Context(), claimOf(id), b.write(id))
	testenv.Must(b.t, err)
}

func TestStoreWarnsOnceIfALookupMayTakeTheSnapshot(t *testing.T) {
	t.Parallel()
	formerKey := func(ctx context.Context, op *idem.Operation) error {
		return idem.Do(ctx, newID(), useTx, idem.On(op), withOldPrefix)
	}
	call := func(ctx context.Context, op *idem.Operation) error { return idem.Do(ctx, newID(), useTx, idem.On(op)) }
	forget := func(ctx context.Context, op *idem.Operation) error { return op.Forget(ctx, "order-1") }

	for name, c := range map[string]struct {
		level    sql.IsolationLevel
		position position
		use      func(context.Context, *idem.Operation) error
		warns    bool // on MySQL and MariaDB
	}{
		"a nested call with a former key":          {sql.LevelDefault, nested, formerKey, true},
		"a joined call with a former key":          {sql.LevelRepeatableRead, joined, formerKey, true},
		"Forget in a transaction":                  {sql.LevelDefault, joined, forget, true},
		"a former key at READ COMMITTED":           {sql.LevelReadCommitted, nested, formerKey, false},
		"a former key outside a transaction":       {sql.LevelDefault, outermost, formerKey, false},
		"a nested call that looks for no old keys": {sql.LevelDefault, nested, call, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onServers(t, func(t *testing.T, s server) {
				t.Helper()
				b := openBank(t, s.backend, c.level, "")
				for range 2 {
					testenv.Must(t, b.enter(c.position, func(ctx context.Context) error {
						_, _ = idemsql.Tx(ctx)
						return c.use(ctx, b.payments())
					}))
				}

				want := 0
				if c.warns && s.isMySQL() {
					want = 1
				}
				if got := b.log.Lines("WARN", "looking up a record may take the transaction's snapshot early", "READ COMMITTED"); len(got) != want {
					t.Errorf("got the warnings %q, want %d", got, want)
				}
			})
		})
	}
}

// MySQL's named locks outlast the transaction, so the key would look in flight until the connection
// closes.
func TestDuplicateJobInAJoinedTransactionLeavesNoLockOnItsKey(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		for range 2 {
			job := claimOf("job")
			job.Input = []byte("input")
			tx := b.db.MustBegin()
			testenv.Must(t, errors.Join(testenv.ErrorOf(b.Schedule(b.Join(t.Context(), tx), job)), tx.Commit()))
		}

		res, err := s.openTable(t, b.path, b.table).transact(t.Context(), claimOf("job"), b.write("job"))
		if err != nil || res.Claim.Decision != driver.DecisionClaimed {
			t.Errorf("got %v, %v; want another process to run the job", res.Claim.Decision, err)
		}
	})
}
