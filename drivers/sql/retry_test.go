package idemsql

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

// scriptedDatabase returns a database whose pool replies from a script.
func scriptedDatabase(t *testing.T, d *dialect.Dialect, script scriptdb.Script) *database {
	t.Helper()
	c, err := configure(nil)
	testenv.Must(t, err)
	db := &database{dialect: d, config: c, table: newTable(d, c.table)}
	db.openPools(sqlx.NewDb(scriptdb.Open(t, script).DB, ""))
	return db
}

func TestRequestIsRepeatedWithinItsBudget(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		errs     []error // of each attempt; the last one repeats
		patience time.Duration
		attempts int // 0 for any number
		want     []error
	}{
		"a permanent error":        {[]error{errConstraint}, time.Hour, 1, []error{errConstraint}},
		"a full disk":              {[]error{errDiskFull}, time.Hour, 1, []error{errDiskFull}},
		"broken connections":       {[]error{io.EOF}, time.Hour, 1 + maxBrokenConnRetries, []error{io.EOF}},
		"broken after a deadline":  {[]error{io.EOF}, 0, 1, []error{io.EOF, context.DeadlineExceeded}},
		"blocked forever":          {[]error{errDeadlock}, time.Hour, 0, []error{driver.ErrBusy}},
		"blocked until a deadline": {[]error{errDeadlock}, time.Second, 0, []error{driver.ErrBusy, context.DeadlineExceeded}},
		"broken, then blocked":     {[]error{io.EOF, errDeadlock}, time.Hour, 0, []error{driver.ErrUnknown}},
		"broken, then full":        {[]error{io.EOF, errDiskFull}, time.Hour, 2, []error{driver.ErrUnknown}},
		"broken, then rejected":    {[]error{io.EOF, errConstraint}, time.Hour, 2, []error{errConstraint}},
		"blocked, then successful": {[]error{errDeadlock, nil}, time.Hour, 2, []error{nil}},
		"success after a deadline": {[]error{nil}, 0, 1, []error{nil}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.patience)
			defer cancel()
			attempts, began := 0, time.Now()
			err := scriptedDatabase(t, PostgreSQL.definition(), nil).retryRead(ctx, func() error {
				attempts++
				return c.errs[min(attempts, len(c.errs))-1]
			})

			for _, want := range c.want {
				if !errors.Is(err, want) || errors.Is(err, driver.ErrUnknown) != errors.Is(want, driver.ErrUnknown) {
					t.Errorf("%s: got %v, want %v", name, err, want)
				}
			}
			if waited := time.Since(began); c.attempts != 0 && attempts != c.attempts || waited > min(c.patience, BusyWait+time.Second) {
				t.Errorf("%s: got %d attempts in %v, want %d within the budget", name, attempts, waited, c.attempts)
			}
		})
	}
}

func TestWriteGivesUpWaitingForTheOnlyWriter(t *testing.T) {
	t.Parallel()
	for _, patience := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			db := scriptedDatabase(t, SQLite.definition(), nil)
			db.writerLock = make(chan struct{}, 1)
			testenv.Must(t, db.lockWriter(t.Context()))
			for name, write := range map[string]func(context.Context) error{
				"a statement": func(ctx context.Context) error {
					return db.retryWrite(ctx, newRetryBudget(), func() error { return nil })
				},
				"a transaction": func(ctx context.Context) error {
					return testenv.ErrorOf((&transactor{db: db}).transact(ctx, nil, nil, nil, nil))
				},
				"a sweep": func(ctx context.Context) error { return testenv.ErrorOf((&sweeper{db: db}).sweepSQLite(ctx)) },
			} {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				began := time.Now()
				if err := write(ctx); !errors.Is(err, driver.ErrBusy) || time.Since(began) > min(patience, writerLockTimeout) || db.tryLockWriter() {
					t.Errorf("%s: got %v after %v, want ErrBusy in time, with the lock still held", name, err, time.Since(began))
				}
				cancel()
			}
		})
	}
}

// deadlockedTx fails each query.
type deadlockedTx struct {
	nativesql.Tx

	queries int
}

func (tx *deadlockedTx) Query(context.Context, string, []any, func(func(...any) error) error) error {
	tx.queries++
	return errDeadlock
}

func TestReadIsNotRepeatedInATransactionThatFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db, tx, p := scriptedDatabase(t, PostgreSQL.definition(), nil), new(deadlockedTx), claimOf(1)
		_, _, err := executor{db: db, table: db.table, tx: tx}.decideByReading(t.Context(), &p, row.KeyArgs(p.Key))
		if !errors.Is(err, errDeadlock) || tx.queries != 1 {
			t.Errorf("got %v after %d queries, want the deadlock after 1", err, tx.queries)
		}
	})
}

// Whatever broke one connection may have broken every idle one.
func TestEachIdleConnectionAddsOneImmediateAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const idle = 5
		budget, began := newRetryBudget(), time.Now()
		for attempt := 1; attempt <= idle+maxBrokenConnRetries; attempt++ {
			if !budget.allowReconnect(t.Context(), idle) || (time.Since(began) == 0) != (attempt <= idle) {
				t.Fatalf("attempt %d was refused, or came after %v; want a pause only once the idle ones are used up", attempt, time.Since(began))
			}
		}
		if budget.allowReconnect(t.Context(), idle) {
			t.Error("the budget never ends")
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if budget := newRetryBudget(); budget.allowReconnect(ctx, idle) {
			t.Error("a canceled call may try again")
		}
	})
}

func TestPausesOfABlockedRequestGrow(t *testing.T) {
	t.Parallel()
	budget := newRetryBudget()
	for range 20 {
		budget.nextPause()
	}
	if got := budget.nextPause(); got < retryBackoff.Longest/4 {
		t.Errorf("got a pause of %v, want about %v", got, retryBackoff.Longest)
	}
}

func TestCanceledRequestIsNotResentToAnotherServerAndNamesItsCauseOnce(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	db := scriptedDatabase(t, PostgreSQL.definition(), nil)
	for _, cause := range []error{sqlconn.ReadOnlyError{}, context.Canceled} {
		attempts := 0
		err := db.retryRead(ctx, func() error {
			attempts++
			return cause
		})
		if attempts != 1 || !errors.Is(err, context.Canceled) {
			t.Errorf("%T: got %d attempts, want 1 that ends with the context's error", cause, attempts)
		}
	}
	if err := db.retryRead(ctx, ctx.Err); err.Error() != context.Canceled.Error() {
		t.Errorf("got %q, want the context's error once", err)
	}
}

func TestWaitOnSQLiteIsReportedOnlyIfItLasts(t *testing.T) {
	t.Parallel()
	type waiting struct {
		forWriter bool // or else for the pool
		duration  time.Duration
		warnings  int
	}
	runStagedCases(t, map[string]waiting{
		"briefly for the writer": {true, time.Second, 0},
		"long for the writer":    {true, 10 * time.Second, 1},
		"briefly for the pool":   {false, time.Second, 0},
	}, func(t *testing.T, c waiting) {
		t.Helper()
		s := newStagedStore(t, SQLite, nil)
		if c.forWriter {
			testenv.Must(t, s.db.lockWriter(t.Context()))
			time.AfterFunc(c.duration, s.db.unlockWriter)
		} else {
			tx := s.begin()
			time.AfterFunc(c.duration, func() { _ = tx.Rollback() })
		}
		testenv.Must(t, s.db.retryWrite(t.Context(), newRetryBudget(), func() error { return s.DB().PingContext(t.Context()) }))
		time.Sleep(time.Minute)
		s.logged.WantLines(t, c.warnings, "waiting a long time")
	})
}

func TestLongWaitOnSQLiteIsBlamedOnOverloadOnlyWhileRequestsSucceed(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]error{"successes": nil, "failures": errStagedRequest}, func(t *testing.T, err error) {
		t.Helper()
		s := newStagedStore(t, SQLite, staging{"read": {{err: err}}})
		watch := s.db.pool.conns.NewWaitWatch()
		watch.Start()
		for range 10 {
			time.Sleep(time.Second)
			_ = batchables["read"].send(t.Context(), s, "order")
		}
		watch.Stop()
		if blamed := len(s.logged.Lines("WithLoadShedding")) > 0; blamed != (err == nil) {
			t.Errorf("got the log %q", s.logged.Lines())
		}
	})
}

func TestRenewalsOnASecondPoolDoNotHideThatTheFirstIsStalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, MySQL, staging{"renew": {stagedWrite}})
		s.addSecondPool()
		watch := s.db.pool.conns.NewWaitWatch()
		watch.Start()
		for range 10 {
			time.Sleep(time.Second)
			wantExactly(t, batchables["renewal"].send(t.Context(), s, "order"))
		}
		watch.Stop()
		s.logged.WantLines(t, 1, "the pool lent no connection")
	})
}
