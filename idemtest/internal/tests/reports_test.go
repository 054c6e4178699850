package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
)

// failure is a test that fails, and the texts that its report must have, in order.
type failure struct {
	subtest string
	want    []string
	test    func(t *testing.T, b bank)
}

func checkFailures(t *testing.T, failures map[string]failure) {
	t.Helper()
	for name, f := range failures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := failing.Run(t, f.subtest, func(t *testing.T) {
				t.Helper()
				f.test(t, newBank(t))
			})
			failing.WantInOrder(t, report, f.want...)
		})
	}
}

func servePayment(s service) idemtest.Call { return s.serve(s.pay) }

// authenticating reads from the database before idem's middleware, and calls refuse if it can't.
func (s service) authenticating(refuse http.Handler) idemtest.Call {
	next := s.protect(responding(s.pay))
	return post(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.read(r.Context()) != nil {
			refuse.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	}))
}

//nolint:thelper // the functions are tests
func TestMistakeInTheSetupIsReportedBeforeAnyFault(t *testing.T) {
	t.Parallel()
	const beforeAnyFault = "without any fault, "
	exploreWith := func(t *testing.T, b bank, build func(*idemtest.Process) service) {
		idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call { return servePayment(build(p)) }, b.startingWith(2000))
	}

	checkFailures(t, map[string]failure{
		"nil pool": {
			want: []string{beforeAnyFault + "Process.DB received a nil pool", "Open the database"},
			test: func(t *testing.T, b bank) {
				exploreWith(t, b, func(p *idemtest.Process) service { return b.newService(p, p.DB(nil)) })
			},
		},
		"view replaces the original pool": {
			want: []string{beforeAnyFault, "a pool that it returned earlier", "Pass the original pool"},
			test: func(t *testing.T, b bank) {
				db := b.db
				exploreWith(t, b, func(p *idemtest.Process) service {
					db = p.DB(db)
					return b.newService(p, db)
				})
			},
		},
		"handler uses the original pool": {
			want: []string{beforeAnyFault + "the enlisted transaction escaped the simulation", "on the pool that Process.DB"},
			test: func(t *testing.T, b bank) {
				exploreWith(t, b, func(p *idemtest.Process) service {
					p.DB(b.db)
					return b.newService(p, b.db)
				})
			},
		},
		"constructor keeps its first pool": {
			want: []string{beforeAnyFault + "the handler used its process's pool in the first run, but not in the second", "sync.Once"},
			test: func(t *testing.T, b bank) {
				var once sync.Once
				var kept *sql.DB
				b.explore(t, func(s service) idemtest.Call {
					once.Do(func() { kept = s.db })
					s.db = kept
					return s.authenticating(http.NotFoundHandler())
				})
			},
		},
		"constructor keeps its first operation": {
			want: []string{beforeAnyFault + "the call used an operation from an earlier process", "inside the build function"},
			test: func(t *testing.T, b bank) {
				var once sync.Once
				var kept *idem.Operation
				b.explore(t, func(s service) idemtest.Call {
					once.Do(func() { kept = s.payments })
					s.payments = kept
					return servePayment(s)
				})
			},
		},
		"Enlist uses a store on the view": {
			want: []string{beforeAnyFault, "Enlist was called on another store", "Return it from your WithStore function"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					var err error
					s.store, err = idemsql.Open(t.Context(), s.db)
					s.process.Must(err)
					return servePayment(s)
				})
			},
		},
		"Enlist uses a nil store": {
			want: []string{beforeAnyFault, "or on a nil store", "Return it from your WithStore function"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					s.store = nil
					return servePayment(s)
				})
			},
		},
		"processes share a request": {
			want: []string{beforeAnyFault, "Create the request", "body can be read only once"},
			test: func(t *testing.T, b bank) {
				r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(`{"amount":500}`))
				r.Header.Set("Idempotency-Key", "k-1")
				b.explore(t, func(s service) idemtest.Call { return idemtest.HTTP(s.protect(responding(s.pay)), r) })
			},
		},
		"operation uses the original store": {
			want: []string{beforeAnyFault + "the call did not claim a key", "Create the operation on Process.Store"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					var err error
					s.payments, err = idem.New("payments", b.store, idem.AtLeastOnce, idem.WithOwnTransaction())
					s.process.Must(err)
					return servePayment(s)
				})
			},
		},
		"no WithStore": {
			want: []string{beforeAnyFault + "cannot build or run the service", "idemtest.WithStore"},
			test: func(t *testing.T, b bank) {
				idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call { return servePayment(b.newService(p, p.DB(b.db))) })
			},
		},
		"WithStore leaves idem's records": {
			want: []string{beforeAnyFault + "the first run passed, but in the second, the call did not claim a key", "clear idem's table"},
			test: func(t *testing.T, b bank) {
				testenv.Must(t, testenv.ErrorOf(b.db.Exec("INSERT INTO accounts VALUES (2000)")))
				b.explore(t, servePayment, idemtest.WithStore(func(testing.TB) driver.Driver { return b.store }))
			},
		},
		"WithStore leaves the balance": {
			want: []string{beforeAnyFault + "the first run passed, but in the second, the balance is 1000", "restore your own tables"},
			test: func(t *testing.T, b bank) {
				testenv.Must(t, testenv.ErrorOf(b.db.Exec("INSERT INTO accounts VALUES (2000)")))
				b.explore(t, servePayment, b.endingWith(1500), idemtest.WithStore(func(tb testing.TB) driver.Driver {
					testenv.Must(tb, testenv.ErrorOf(b.db.Exec("DELETE FROM idem_records")))
					return b.store
				}))
			},
		},
		"WithCheck expects another balance": {
			want: []string{beforeAnyFault + "the balance is 1500, want 0", "Make your WithCheck function expect the result of one call"},
			test: func(t *testing.T, b bank) { b.explore(t, servePayment, b.endingWith(0)) },
		},
		"table is missing": {
			want: []string{beforeAnyFault + "the call failed with 500", "INSERT ledger fails: ", "no such table", "Fix the statement's error"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error { return s.inTx(ctx, s.enlist, exec("INSERT INTO ledger VALUES (1)")) })
				})
			},
		},
		"table is missing in the test of a decline": {
			want: []string{beforeAnyFault + "the call failed with 500 after DELETE carts failed", "Fix the statement's error"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error { return s.inTx(ctx, s.enlist, exec("DELETE FROM carts")) })
				}, idemtest.WantFailure())
			},
		},
	})
}

//nolint:thelper // the functions are tests
func TestReportLeadsToTheCause(t *testing.T) {
	t.Parallel()
	checkFailures(t, map[string]failure{
		"authentication refuses a retry": {
			subtest: "lost_reply_to_COMMIT/then_outage_before_SELECT_accounts",
			want: []string{
				"the client was told that the call failed", "SELECT accounts fails (" + readBalance + ")", "returns 303, a redirect to /login",
				"If SELECT accounts fails in code that runs before idem, such as authentication, respond with a 5xx status",
			},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.authenticating(http.RedirectHandler("/login", http.StatusSeeOther))
				}, idemtest.WithSecondFault(100))
			},
		},
		"ignored error leads to a nil transaction": {
			subtest: "outage_before_BEGIN",
			want:    []string{"the call panicked", "BEGIN fails", "Check the error from BEGIN"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						tx, _ := s.db.BeginTx(ctx, nil)
						return errors.Join(s.enlist(ctx, tx), tx.Commit())
					})
				})
			},
		},
		"job repeats a write": {
			subtest: "crash_before_record_of_notify",
			want:    []string{"INSERT audit was committed 2 times", "jobs: starts the job notify", "INSERT audit, outside a transaction", "idem.StepOn"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					enqueue := s.job(func(ctx context.Context) error { return s.execOnPool(ctx, audit) })
					return s.serve(func(ctx context.Context) error { return s.inTx(ctx, enqueue, withdraw) })
				})
			},
		},
		"failed query lets a decline through": {
			subtest: "outage_before_SELECT_accounts",
			want:    []string{"the call succeeded after SELECT accounts failed", "Check the error from SELECT accounts"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						if s.read(ctx) == nil {
							return errDeclined
						}
						return s.pay(ctx)
					})
				}, idemtest.WantFailure())
			},
		},
		"one of two parallel reads drops its error": {
			subtest: "outage_before_SELECT_accounts_2",
			want:    []string{"the call succeeded after SELECT accounts failed", "SELECT accounts fails (SELECT count(*) FROM accounts)"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						var reads sync.WaitGroup
						var frozen int
						var err error
						reads.Go(func() { _ = s.db.QueryRowContext(ctx, "SELECT count(*) FROM accounts").Scan(&frozen) })
						reads.Go(func() { err = s.read(ctx) })
						if reads.Wait(); frozen > 0 {
							return errDeclined
						}
						return errors.Join(err, s.pay(ctx))
					})
				}, idemtest.WantFailure())
			},
		},
	})
}

//nolint:thelper // the functions are tests
func TestOnlyADeclineIsToldToPassWantFailure(t *testing.T) {
	t.Parallel()
	failingWith := func(err error) func(*testing.T, bank) {
		return func(t *testing.T, b bank) {
			b.explore(t, func(s service) idemtest.Call { return s.serve(func(context.Context) error { return err }) })
		}
	}

	checkFailures(t, map[string]failure{
		"5xx": {
			want: []string{"the call failed with 500", "Log the handler's error", "respond with a 4xx status.\n"},
			test: failingWith(errors.New("no such customer")),
		},
		"4xx": {want: []string{"the call failed with 402", "pass idemtest.WantFailure"}, test: failingWith(errDeclined)},
	})
}

//nolint:thelper // the functions are tests
func TestWriteThatLostItsEnlistIsToldToEnlistEveryTime(t *testing.T) {
	t.Parallel()
	repeatedDebit := []string{"UPDATE accounts was committed 2 times", "Enlist the outermost transaction", "every time that you begin it.\n"}
	decline := func(context.Context, *sql.Tx) error { return errDeclined }

	checkFailures(t, map[string]failure{
		"savepoint is rolled back": {
			subtest: "crash_before_record",
			want:    repeatedDebit,
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						return s.inTx(ctx, exec("SAVEPOINT credit"), s.enlist, exec("ROLLBACK TO credit"), withdraw)
					})
				})
			},
		},
		"loop enlists only its first attempt": {
			subtest: "crash_before_record",
			want:    repeatedDebit,
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						if err := s.inTx(ctx, s.enlist, decline); !errors.Is(err, errDeclined) {
							return err
						}
						return s.inTx(ctx, withdraw)
					})
				})
			},
		},
		"but not the audit of a decline": {
			subtest: "crash_before_record",
			want:    []string{"INSERT audit was committed 2 times", "idemtest.IgnoreWrites"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						return errors.Join(s.inTx(ctx, s.enlist, decline), s.inTx(ctx, exec(audit)))
					})
				}, idemtest.WantFailure())
			},
		},
	})
}

//nolint:thelper // the functions are tests
func TestRemedyForAMissingEffectDependsOnWhetherItFollowsTheCommit(t *testing.T) {
	t.Parallel()
	checkFailures(t, map[string]failure{
		"after the commit": {
			subtest: "crash_before_payout",
			want:    []string{"the call succeeded without payout", "Enqueue an idem.Later job for the effect before the commit", "idemtest.After"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					payout := s.process.Effect("payout", idemtest.Keyed())
					return s.serve(func(ctx context.Context) error {
						if err := s.pay(ctx); err != nil {
							return err
						}
						return testenv.ErrorOf(payout.Do(ctx, "payout-1"))
					})
				})
			},
		},
		"before the commit": {
			subtest: "outage_before_charge",
			want:    []string{"the call succeeded without charge", "wait for it, and return its error"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					charge := s.process.Effect("charge", idemtest.Keyed())
					return s.serve(func(ctx context.Context) error {
						_, _ = charge.Do(ctx, "charge-1")
						return s.pay(ctx)
					})
				})
			},
		},
	})
}

//nolint:thelper // the functions are tests
func TestFailedCheckPointsToProcessEffectOnlyIfTheWritesWereRight(t *testing.T) {
	t.Parallel()
	checkFailures(t, map[string]failure{
		"provider is called without a key": {
			subtest: "crash_before_COMMIT",
			want:    []string{"the card was charged 2 times", "declare calls to other services with Process.Effect"},
			test: func(t *testing.T, b bank) {
				var charges atomic.Int64
				chargedOnce := idemtest.WithCheck(func(idemtest.End) error {
					if n := charges.Swap(0); n != 1 {
						return fmt.Errorf("the card was charged %d times", n)
					}
					return nil
				})
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						charges.Add(1)
						return s.pay(ctx)
					})
				}, chargedOnce)
			},
		},
		"IgnoreWrites hides a double debit": {
			subtest: "crash_before_COMMIT",
			want:    []string{"the balance is 1000", "Make every change in the one transaction"},
			test: func(t *testing.T, b bank) {
				b.explore(t, func(s service) idemtest.Call {
					return s.serve(func(ctx context.Context) error {
						if err := s.execOnPool(ctx, debit); err != nil {
							return err
						}
						return s.inTx(ctx, s.enlist, exec(record))
					})
				}, b.endingWith(1500), idemtest.IgnoreWrites("accounts"))
			},
		},
	})
}

func TestMistakeIsFoundEvenIfTheStoreCannotSeeTheCommit(t *testing.T) {
	t.Parallel()
	report := failing.Run(t, "outage_before_BEGIN", func(t *testing.T) {
		t.Helper()
		b, elsewhere := newBank(t), newBank(t)
		idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
			s := b.newService(p, p.DB(elsewhere.db))
			return s.serve(func(ctx context.Context) error { return declineIf(true, s.inTx(ctx, s.enlist, exec(record))) })
		}, b.startingWith(2000))
	})
	failing.WantInOrder(t, report, "a temporary failure of BEGIN became the call's final outcome")
}

func TestStatementThatWaitsForItsOwnTransactionIsNamed(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for a real timeout")
	testenv.Backend(t, testenv.Postgres)
	report := failing.Run(t, "", func(t *testing.T) {
		t.Helper()
		newPostgresBank(t).explore(t, func(s service) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				return s.inTx(ctx, s.enlist, withdraw, func(context.Context, *sql.Tx) error { return s.execOnPool(context.Background(), debit) })
			})
		})
	})
	failing.WantInOrder(t, report, "UPDATE accounts waited 10s", "Send the statement in that transaction")
}

func TestKeyThatIsStuckBehindAnUnwatchedTransactionPointsToProcessDB(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "each of four retries waits for a real timeout")
	testenv.Backend(t, testenv.Postgres)
	report := failing.Run(t, "crash_after_charge", func(t *testing.T) {
		t.Helper()
		b := newPostgresBank(t)
		idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
			s, charge := b.newService(p, b.db), p.Effect("charge", idemtest.Keyed())
			return s.serve(func(ctx context.Context) error {
				return s.inTx(context.WithoutCancel(ctx), s.enlist, func(ctx context.Context, _ *sql.Tx) error {
					return testenv.ErrorOf(charge.Do(ctx, "k-1"))
				})
			})
		}, b.startingWith(2000))
	})
	failing.WantInOrder(t, report, "the key is stuck", "Process.DB or idempgxtest.Pool")
}
