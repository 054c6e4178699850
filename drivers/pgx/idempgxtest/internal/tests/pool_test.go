package tests_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/drivers/pgx/idempgxtest"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
)

const insert = "INSERT INTO payments VALUES (500)"

// service is what one process gives its function.
type service struct {
	pool  *pgxpool.Pool
	store *idempgx.Store
}

// newService returns a service on an empty schema, whose connections prepare insert under the name
// "pay".
func newService(t *testing.T) service {
	t.Helper()
	ctx, schema := context.WithoutCancel(t.Context()), testenv.UniqueName()
	url := testenv.Backend(t, testenv.Postgres) + "&search_path=" + schema
	admin, err := pgx.Connect(ctx, url)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(admin.Exec(ctx, "CREATE SCHEMA "+schema+"; CREATE TABLE payments (amount bigint)")))
	t.Cleanup(func() {
		testenv.Must(t, errors.Join(testenv.ErrorOf(admin.Exec(ctx, "DROP SCHEMA "+schema+" CASCADE")), admin.Close(ctx)))
	})

	config, err := pgxpool.ParseConfig(url)
	testenv.Must(t, err)
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		return testenv.ErrorOf(conn.Prepare(ctx, "pay", insert))
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	store, err := idempgx.Open(ctx, pool)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, store.Close()) })
	return service{pool: pool, store: store}
}

// explore tests a function that must insert one payment.
func explore(t *testing.T, pay func(context.Context, service) error) {
	t.Helper()
	s := newService(t)
	emptyTables := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		testenv.Must(tb, testenv.ErrorOf(s.pool.Exec(tb.Context(), "DELETE FROM idem_records; DELETE FROM payments")))
		return s.store
	})
	paidOnce := idemtest.WithCheck(func(idemtest.End) error {
		var n int
		if err := s.pool.QueryRow(t.Context(), "SELECT count(*) FROM payments").Scan(&n); err != nil || n == 1 {
			return err
		}
		return fmt.Errorf("got %d payments, want 1", n)
	})

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(slog.New(slog.DiscardHandler)))
		p.Must(err)
		watched := service{pool: idempgxtest.Pool(p, s.pool), store: s.store}
		return idemtest.Do(func(ctx context.Context) error {
			return idem.Do(ctx, "k-1", func(ctx context.Context) error { return pay(ctx, watched) }, idem.On(payments))
		})
	}, emptyTables, paidOnce)
}

func (s service) inEnlistedTx(ctx context.Context, write func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		if _, err := s.store.Enlist(ctx, tx); err != nil {
			return err
		}
		return write(tx)
	})
}

// sender is a pool or a transaction.
type sender interface {
	Begin(ctx context.Context) (pgx.Tx, error)
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error)
}

// writes has each way to insert a payment.
var writes = map[string]func(context.Context, sender) error{
	"Exec":     func(ctx context.Context, to sender) error { return testenv.ErrorOf(to.Exec(ctx, insert)) },
	"prepared": func(ctx context.Context, to sender) error { return testenv.ErrorOf(to.Exec(ctx, "pay")) },
	"QueryRow": func(ctx context.Context, to sender) error {
		return to.QueryRow(ctx, insert+" RETURNING amount").Scan(new(int))
	},
	"SendBatch": func(ctx context.Context, to sender) error {
		batch := new(pgx.Batch)
		batch.Queue("SELECT 1")
		batch.Queue(insert)
		return to.SendBatch(ctx, batch).Close()
	},
	"CopyFrom": func(ctx context.Context, to sender) error {
		return testenv.ErrorOf(to.CopyFrom(ctx, pgx.Identifier{"payments"}, []string{"amount"}, pgx.CopyFromRows([][]any{{500}})))
	},
	"BeginFunc": func(ctx context.Context, to sender) error {
		return pgx.BeginFunc(ctx, to, func(tx pgx.Tx) error { return testenv.ErrorOf(tx.Exec(ctx, insert)) })
	},
}

func TestWriteInTheEnlistedTransactionPasses(t *testing.T) {
	t.Parallel()
	for name, write := range writes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			explore(t, func(ctx context.Context, s service) error {
				return s.inEnlistedTx(ctx, func(tx pgx.Tx) error { return write(ctx, tx) })
			})
		})
	}
}

func TestWriteOnThePoolIsFound(t *testing.T) {
	t.Parallel()
	testenv.Backend(t, testenv.Postgres)
	for name, write := range writes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := failing.Run(t, "lost_reply_to_COMMIT", func(t *testing.T) {
				t.Helper()
				explore(t, func(ctx context.Context, s service) error {
					if err := s.inEnlistedTx(ctx, func(pgx.Tx) error { return nil }); err != nil {
						return err
					}
					return write(ctx, s.pool)
				})
			})
			failing.WantInOrder(t, report, "INSERT payments was committed 0 times, but once without a fault")
		})
	}
}

// pgx reports a query's result only when its rows are closed, which a crashed process never does.
func TestCrashWhileReadingTheRowsOfAWriteRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	explore(t, func(ctx context.Context, s service) error {
		rows, err := s.pool.Query(ctx, "INSERT INTO payments SELECT 500 WHERE NOT EXISTS (SELECT FROM payments) RETURNING amount")
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			if _, err := s.pool.Exec(ctx, "SELECT 1"); err != nil {
				return err
			}
		}
		if err := rows.Err(); err != nil {
			return err
		}
		return s.inEnlistedTx(ctx, func(pgx.Tx) error { return nil })
	})
}

// An ignored error is harmless, because PostgreSQL refuses the commit.
func TestFailedStatementAbortsItsTransaction(t *testing.T) {
	t.Parallel()
	explore(t, func(ctx context.Context, s service) error {
		return s.inEnlistedTx(ctx, func(tx pgx.Tx) error {
			_, _ = tx.Exec(ctx, insert)
			return nil
		})
	})
}

func TestErrorsDescribeWhatHappened(t *testing.T) {
	t.Parallel()
	var outages, lostReplies int
	explore(t, func(ctx context.Context, s service) error {
		err := s.inEnlistedTx(ctx, func(tx pgx.Tx) error { return writes["Exec"](ctx, tx) })
		switch {
		case ctx.Err() != nil: // another fault
		case errors.Is(err, idemtest.ErrOutage) && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
			outages++
		case pgconn.Timeout(err) && !pgconn.SafeToRetry(err):
			lostReplies++
		}
		return err
	})
	if outages != 4 || lostReplies != 1 {
		t.Errorf("got %d outages and %d errors that are unsafe to retry, want one outage for each of 4 statements, and 1", outages, lostReplies)
	}
}

func TestWrongPoolIsRefused(t *testing.T) {
	t.Parallel()
	for want, wrap := range map[string]func(*idemtest.Process, *pgxpool.Pool){
		"must not be nil":        func(p *idemtest.Process, _ *pgxpool.Pool) { idempgxtest.Pool(p, nil) },
		"pass the original pool": func(p *idemtest.Process, pool *pgxpool.Pool) { idempgxtest.Pool(p, idempgxtest.Pool(p, pool)) },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			report := failing.Run(t, "", func(t *testing.T) {
				t.Helper()
				pool, err := pgxpool.New(t.Context(), "postgres://"+testenv.Nobody)
				testenv.Must(t, err)
				defer pool.Close()
				idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
					wrap(p, pool)
					return idemtest.Do(func(context.Context) error { return nil })
				})
			})
			failing.WantInOrder(t, report, "without any fault, ", want)
		})
	}
}
