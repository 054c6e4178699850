package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

// subtestsOf explores a payment, and returns the names of its subtests.
func subtestsOf(t *testing.T, poolOf func(*idemtest.Process, *sql.DB) *sql.DB) (names []string) {
	t.Helper()
	b := newBank(t)
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		s := b.newService(p, poolOf(p, b.db))
		return s.serve(func(ctx context.Context) error { return s.inTx(ctx, s.enlist, exec(record)) })
	}, idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		if tb != t {
			name, _, _ := strings.Cut(path.Base(tb.Name()), "#") // go test numbers a name that's used again
			names = append(names, name)
		}
		testenv.Must(tb, testenv.ErrorOf(b.db.Exec("DELETE FROM idem_records")))
		return b.store
	}))
	return names
}

func TestViewAddsAPointForEachStatement(t *testing.T) {
	t.Parallel()
	without := subtestsOf(t, func(_ *idemtest.Process, db *sql.DB) *sql.DB { return db })
	with := subtestsOf(t, (*idemtest.Process).DB)

	want := slices.Sorted(slices.Values(append([]string{
		"crash_before_BEGIN", "crash_before_Enlist", "crash_before_INSERT_payments", "crash_before_COMMIT",
		"outage_before_BEGIN", "outage_before_Enlist", "outage_before_INSERT_payments", "outage_before_COMMIT",
		"lost_reply_to_COMMIT",
	}, without...)))
	if !slices.Equal(with, want) {
		t.Errorf("got %q, want %q", with, want)
	}
}

func TestCorrectHandlerRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]func(service) idemtest.Call{
		"authentication redirects": func(s service) idemtest.Call {
			return s.authenticating(http.RedirectHandler("/login", http.StatusSeeOther))
		},
		"handler panics after an error": func(s service) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if err := s.pay(ctx); err != nil {
					panic(err)
				}
				return nil
			})
		},
		"write changes no rows": func(s service) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if err := s.execOnPool(ctx, "DELETE FROM audit"); err != nil {
					return err
				}
				return s.pay(ctx)
			})
		},
		"statement is prepared at startup": func(s service) idemtest.Call {
			prepared, err := s.db.Prepare("INSERT INTO payments VALUES (:amount)")
			s.process.Must(err)
			return s.serve(func(ctx context.Context) error {
				return s.inTx(ctx, s.enlist, withdraw, func(ctx context.Context, tx *sql.Tx) error {
					return testenv.ErrorOf(tx.StmtContext(ctx, prepared).ExecContext(ctx, sql.Named("amount", 500)))
				})
			})
		},
		"write is repeated after its savepoint is rolled back": func(s service) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				return s.inTx(ctx, s.enlist, exec("SAVEPOINT attempt"), func(ctx context.Context, tx *sql.Tx) error {
					if withdraw(ctx, tx) == nil && exec(record)(ctx, tx) == nil {
						return nil
					}
					return errors.Join(exec("ROLLBACK TO attempt")(ctx, tx), withdraw(ctx, tx), exec(record)(ctx, tx))
				})
			})
		},
		"ExactlyOnce joins the transaction": func(s service) idemtest.Call {
			ledger, err := idem.New("ledger", s.process.Store(), idem.ExactlyOnce, quiet)
			s.process.Must(err)
			return idemtest.Do(func(ctx context.Context) error {
				return s.inTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
					return idem.Do(s.store.Join(ctx, &sqlx.Tx{Tx: tx}), "k-1", func(ctx context.Context) error {
						joined, _ := idemsql.Tx(ctx)
						return testenv.ErrorOf(joined.ExecContext(ctx, debit))
					}, idem.On(ledger))
				})
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBank(t)
			b.explore(t, build, b.endingWith(1500))
		})
	}
}

func TestDeclinePassesWithWantFailure(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.explore(t, servePayment, b.startingWith(100), b.endingWith(100), idemtest.WantFailure())
}

func TestPoolWithOneConnectionNeverBlocks(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.db.SetMaxOpenConns(1)
	b.explore(t, func(s service) idemtest.Call {
		charge := s.process.Effect("charge", idemtest.Keyed())
		return s.serve(func(ctx context.Context) error {
			return s.inTx(ctx, s.enlist, withdraw, func(ctx context.Context, _ *sql.Tx) error { return testenv.ErrorOf(charge.Do(ctx, "k-1")) })
		})
	}, b.endingWith(1500))
}

func TestPoolInAPackageVariableWorks(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	var global *sql.DB // a paused process finds the pool of the one that handled its duplicate
	b.explore(t, func(s service) idemtest.Call {
		global = s.db
		return s.serve(func(ctx context.Context) error {
			s.db = global
			return s.pay(ctx)
		})
	}, b.endingWith(1500))
}

// An ignored error is harmless on PostgreSQL, which refuses the commit.
func TestFailedStatementAbortsAPostgresTransaction(t *testing.T) {
	t.Parallel()
	b := newPostgresBank(t)
	b.explore(t, func(s service) idemtest.Call {
		return rules["never ignore the error from a statement"].build(s, true)
	}, b.endingWith(1500))
}

func (s service) withAdvisoryLock(ctx context.Context, run func(context.Context) error) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.ExecContext(ctx, "SELECT pg_advisory_lock(hashtext(current_schema()))"); err != nil {
		return err
	}
	return errors.Join(run(ctx), testenv.ErrorOf(conn.ExecContext(ctx, "SELECT pg_advisory_unlock_all()")))
}

func TestDuplicateMayWaitForTheLockOfAPausedProcess(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for real timeouts")
	b := newPostgresBank(t)
	b.explore(t, func(s service) idemtest.Call {
		charge := s.process.Effect("charge", idemtest.Keyed())
		return s.serve(func(ctx context.Context) error {
			return s.withAdvisoryLock(ctx, func(ctx context.Context) error {
				if _, err := charge.Do(ctx, "k-1"); err != nil {
					return err
				}
				return s.pay(ctx)
			})
		})
	}, b.endingWith(1500), idemtest.Without(idemtest.Crash, idemtest.Outage, idemtest.Cancel))
}

func TestFaultFreesTheLocksOfASession(t *testing.T) {
	t.Parallel()
	b := newPostgresBank(t)
	b.db.SetMaxIdleConns(10) // a connection that kept its lock would stay open
	b.explore(t, func(s service) idemtest.Call {
		return s.serve(func(ctx context.Context) error { return s.withAdvisoryLock(ctx, s.pay) })
	}, idemtest.WithCheck(func(idemtest.End) error {
		// Two connections can't both be the one that kept the lock, so one of them would wait for
		// it.
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range 2 {
			conn, err := b.db.Conn(ctx)
			if err != nil {
				return err
			}
			defer conn.Close() //nolint:gocritic // both must stay open
			if _, err := conn.ExecContext(ctx, "SELECT pg_advisory_xact_lock(hashtext(current_schema()))"); err != nil {
				return err
			}
		}
		return nil
	}))
}

func TestViewReturnsWhatThePoolDoes(t *testing.T) {
	t.Parallel()
	b := newPostgresBank(t)
	describe := func(db *sql.DB) (string, error) {
		rows, err := db.Query("SELECT $1::timestamptz, $2::bytea, NULL::text, 1.50::numeric(5,2), 'x'::varchar(9) FROM generate_series(1, 2)",
			time.Unix(1e9, 0), []byte{0, 1})
		if err != nil {
			return "", err
		}
		defer rows.Close()
		var text strings.Builder
		columns, err := rows.ColumnTypes()
		for _, column := range columns {
			fmt.Fprintf(&text, "%v\n", *column)
		}
		for err == nil && rows.Next() {
			var values []any
			values, err = sqlx.SliceScan(rows)
			fmt.Fprintf(&text, "%#v\n", values)
		}
		return text.String(), errors.Join(err, rows.Err())
	}

	want, err := describe(b.db)
	testenv.Must(t, err)
	b.explore(t, func(s service) idemtest.Call {
		if got, err := describe(s.db); err != nil || got != want {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
		return servePayment(s)
	}, idemtest.Without(idemtest.Crash, idemtest.Outage, idemtest.Cancel, idemtest.Duplicate, idemtest.Pause))
}
