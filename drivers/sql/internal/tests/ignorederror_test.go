package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// mishaps are ways in which a statement of a function fails. Each returns the error of the
// statement.
var mishaps = map[string]func(ctx context.Context, s server, b *testStore, tx *sqlx.Tx) error{
	"deadlock":          deadlock,
	"lock timeout":      lockTimeout,
	"unique violation":  uniqueViolation,
	"cancelled":         cancelledStatement,
	"interrupted":       interruptedStatement,
	"killed connection": killedConnection,
}

// habits are the ways in which a function can react to the error of a statement. later writes
// another effect.
var habits = map[string]func(err error, later func() error) error{
	"returns the error": func(err error, _ func() error) error { return err },
	"hides the error": func(_ error, later func() error) error {
		_ = later()
		return nil
	},
	"continues and returns another error": func(_ error, later func() error) error {
		_ = later()
		return errEffect
	},
}

func TestFunctionThatIgnoresAnErrorTakesEffectOnceOrNotAtAll(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		_, err := b.db.ExecContext(t.Context(), "CREATE TABLE "+b.table+"_rows (id VARCHAR(50) PRIMARY KEY)")
		testenv.Must(t, err)
		t.Cleanup(func() { b.db.MustExec("DROP TABLE " + b.table + "_rows") })
		for mishap, fail := range mishaps {
			for habit, then := range habits {
				t.Run(mishap+" "+habit, func(t *testing.T) {
					t.Parallel()
					b := &testStore{Store: b.Store, t: t, db: b.db, table: b.table}
					checkHabit(t, b, mishap+" "+habit, func(ctx context.Context, later func() error) error {
						tx, _ := idemsql.Tx(ctx)
						err := fail(ctx, s, b, tx)
						if err == nil {
							t.Error("the statement did not fail")
						}
						return then(err, later)
					})
				})
			}
		}
	})
}

func TestFunctionThatIgnoresAnInterruptionOnSQLiteTakesEffectOnceOrNotAtAll(t *testing.T) {
	t.Parallel()
	for habit, then := range habits {
		t.Run(habit, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.table = "ledger"
			b.db.MustExec("CREATE TABLE ledger_effects (id TEXT NOT NULL)")
			checkHabit(t, b, habit, func(ctx context.Context, later func() error) error {
				tx, _ := idemsql.Tx(ctx)
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				err := insertForEver(ctx, tx, cancel)
				if err == nil {
					t.Error("the endless statement ended")
				}
				return then(err, later)
			})
		})
	}
}

func TestFunctionRunsOncePerCallIfItWouldFailAgain(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	b.db.MustExec("CREATE TABLE " + b.table + "_rows (id TEXT PRIMARY KEY DEFERRABLE INITIALLY DEFERRED)")
	t.Cleanup(func() { b.db.MustExec("DROP TABLE " + b.table + "_rows") })
	op := stores.Operation(t, "transfers", b.Store, idem.ExactlyOnce)
	for mishap, fail := range map[string]func(context.Context, *sqlx.Tx){
		"a hidden error":        func(ctx context.Context, tx *sqlx.Tx) { _, _ = tx.ExecContext(ctx, "NONSENSE") },
		"a deferred constraint": func(_ context.Context, tx *sqlx.Tx) { tx.MustExec("INSERT INTO " + b.table + "_rows VALUES (1), (1)") },
	} {
		runs := 0
		err := idem.Do(t.Context(), mishap, func(ctx context.Context) error {
			runs++
			tx, _ := idemsql.Tx(ctx)
			testenv.Must(t, b.write(mishap)(ctx))
			fail(ctx, tx)
			return nil
		}, idem.On(op))
		if err == nil || errors.Is(err, idem.ErrStore) || runs != 1 || b.count(mishap) != 0 {
			t.Errorf("%s: the call returned %v after %d runs, with %d effects", mishap, err, runs, b.count(mishap))
		}
	}
}

func TestIgnoredDeadlockInAJoinedTransactionIsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := servers[name].open(t)
			b.db.MustExec("CREATE TABLE " + b.table + "_rows (id VARCHAR(50) PRIMARY KEY)")
			t.Cleanup(func() { b.db.MustExec("DROP TABLE " + b.table + "_rows") })
			op, err := idem.New("transfers", b.Store, idem.ExactlyOnce)
			testenv.Must(t, err)
			tx := b.db.MustBegin()
			err = idem.Do(b.Join(t.Context(), tx), "pay-42", func(ctx context.Context) error {
				_ = deadlock(ctx, servers[name], b, tx)
				return b.write("pay-42")(ctx) // is committed at once, because the transaction has ended
			}, idem.On(op))
			if !errors.Is(err, idem.ErrOutcomeUnknown) {
				t.Errorf("the call returned %v, want ErrOutcomeUnknown", err)
			}
			testenv.Must(t, tx.Rollback())
		})
	}
}

// checkHabit checks that the two writes of an ExactlyOnce function are committed together or not at
// all, and that each exists once after a retry. The first run calls fail after the first write, and
// passes it a callback that makes the second write.
func checkHabit(t *testing.T, b *testStore, key string, fail func(ctx context.Context, later func() error) error) {
	t.Helper()
	op, err := idem.New("transfers", b.Store, idem.ExactlyOnce, idem.WithWait(time.Minute)) // waits for the server to unlock a killed session's key
	testenv.Must(t, err)
	runs := 0
	pay := func(ctx context.Context) (string, error) {
		runs++
		testenv.Must(t, b.write(key)(ctx))
		later := func() error { return b.write(key + " later")(ctx) }
		if runs == 1 {
			return "paid", fail(ctx, later)
		}
		return "paid", later()
	}
	got, err := idem.Execute(t.Context(), key, pay, idem.On(op))
	want := 0
	if err == nil {
		want = 1
	}
	if n, later := b.count(key), b.count(key+" later"); n != want || later != want {
		t.Errorf("the call returned %q, %v after %d runs, with %d and %d effects", got, err, runs, n, later)
	}
	got, err = idem.Execute(t.Context(), key, pay, idem.On(op))
	if n, later := b.count(key), b.count(key+" later"); got != "paid" || err != nil || n != 1 || later != 1 {
		t.Errorf("the next call returned %q, %v after %d runs, with %d and %d effects", got, err, runs, n, later)
	}
}

func deadlock(ctx context.Context, s server, b *testStore, tx *sqlx.Tx) error {
	rows := []string{newID(), newID()}
	for _, id := range rows {
		_, err := b.db.ExecContext(ctx, b.db.Rebind("INSERT INTO "+b.table+"_rows (id) VALUES (?)"), id)
		testenv.Must(b.t, err)
	}
	lock := b.db.Rebind("SELECT id FROM " + b.table + "_rows WHERE id = ? FOR UPDATE")
	other, err := b.db.BeginTxx(ctx, nil)
	testenv.Must(b.t, err)
	for range 100 { // the server ends the transaction that has written less
		_, err := other.ExecContext(ctx, b.db.Rebind("INSERT INTO "+b.table+"_rows (id) VALUES (?)"), newID())
		testenv.Must(b.t, err)
	}
	waiting := "SELECT true"
	if !s.isMySQL() { // PostgreSQL ends the transaction whose deadlock_timeout passes first
		other.MustExec("SET LOCAL deadlock_timeout = '1h'")
		tx.MustExec("SET LOCAL deadlock_timeout = '10ms'")
		var session int64
		testenv.Must(b.t, other.Get(&session, "SELECT pg_backend_pid()"))
		waiting = fmt.Sprintf("SELECT coalesce(wait_event_type = 'Lock', false) FROM pg_stat_activity WHERE pid = %d", session)
	}
	_, err = tx.ExecContext(ctx, lock, rows[0])
	testenv.Must(b.t, err)
	_, err = other.ExecContext(ctx, lock, rows[1])
	testenv.Must(b.t, err)
	ended := make(chan error)
	go func() {
		_, err := other.ExecContext(ctx, lock, rows[0])
		ended <- errors.Join(err, other.Rollback())
	}()
	for ok := false; !ok; {
		testenv.Must(b.t, b.db.GetContext(ctx, &ok, waiting))
	}
	_, err = tx.ExecContext(ctx, lock, rows[1])
	testenv.Must(b.t, <-ended)
	return err
}

func lockTimeout(ctx context.Context, _ server, b *testStore, tx *sqlx.Tx) error {
	id := newID()
	_, err := b.db.ExecContext(ctx, b.db.Rebind("INSERT INTO "+b.table+"_rows (id) VALUES (?)"), id)
	testenv.Must(b.t, err)
	lock := b.db.Rebind("SELECT id FROM " + b.table + "_rows WHERE id = ? FOR UPDATE")
	other, err := b.db.BeginTxx(ctx, nil)
	testenv.Must(b.t, err)
	defer func() { _ = other.Rollback() }()
	_, err = other.ExecContext(ctx, lock, id)
	testenv.Must(b.t, err)
	_, err = tx.ExecContext(ctx, lock+" NOWAIT", id)
	return err
}

func uniqueViolation(ctx context.Context, _ server, b *testStore, tx *sqlx.Tx) error {
	insert, id := b.db.Rebind("INSERT INTO "+b.table+"_rows (id) VALUES (?)"), newID()
	_, err := tx.ExecContext(ctx, insert, id)
	testenv.Must(b.t, err)
	_, err = tx.ExecContext(ctx, insert, id)
	return err
}

func cancelledStatement(ctx context.Context, s server, b *testStore, tx *sqlx.Tx) error {
	session := s.session(ctx, b, tx)
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(50*time.Millisecond, cancel)
	_, err := tx.ExecContext(ctx, s.or("SELECT SLEEP(60)", "SELECT pg_sleep(60)"))
	_, _ = b.db.Exec(fmt.Sprintf(s.or("KILL %d", "SELECT pg_terminate_backend(%d)"), session)) // MySQL would continue the statement
	return err
}

func interruptedStatement(ctx context.Context, s server, b *testStore, tx *sqlx.Tx) error {
	return ended(ctx, s, b, tx, s.or("KILL QUERY %d", "SELECT pg_cancel_backend(%d)"))
}

func killedConnection(ctx context.Context, s server, b *testStore, tx *sqlx.Tx) error {
	return ended(ctx, s, b, tx, s.or("KILL %d", "SELECT pg_terminate_backend(%d)"))
}

const endless = "information_schema.collations a JOIN information_schema.collations b JOIN information_schema.collations c " +
	"JOIN information_schema.collations d JOIN information_schema.collations e"

// ended starts a slow INSERT in tx, interrupts it from another connection, and returns the error of
// the INSERT. end is the SQL statement that interrupts it, with %d for the ID of tx's session.
func ended(ctx context.Context, s server, b *testStore, tx *sqlx.Tx, end string) error {
	session := s.session(ctx, b, tx)
	failed := make(chan error)
	go func() {
		_, err := tx.ExecContext(ctx, "INSERT INTO "+b.table+"_rows (id) "+
			s.or("SELECT count(*) FROM "+endless,
				"SELECT CAST(pg_sleep(600) AS text)"))
		failed <- err
	}()
	for {
		select {
		case err := <-failed:
			return err
		case <-time.After(10 * time.Millisecond):
			_, _ = b.db.Exec(fmt.Sprintf(end, session)) // there may be no such session any more
		}
	}
}

func (s server) session(ctx context.Context, b *testStore, tx *sqlx.Tx) (id int64) {
	testenv.Must(b.t, tx.GetContext(ctx, &id, s.or("SELECT CONNECTION_ID()", "SELECT pg_backend_pid()")))
	return id
}

func (s server) or(mysql, postgres string) string {
	if s.isMySQL() {
		return mysql
	}
	return postgres
}
