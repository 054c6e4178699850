package orms_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	accounts              = 50
	withdrawalsPerAccount = 4
)

var errNoFunds = errors.New("the balance is too low")

// withdrawal spends an account's whole balance.
type withdrawal struct {
	key     string
	account int
	// begun waits until all withdrawals from the account are in their transactions, so that none
	// has the lock before that.
	begun func()
}

// wantOnePaidPerAccount makes simultaneous withdrawals with different keys from each account.
func wantOnePaidPerAccount(t *testing.T, withdraw func(withdrawal) error) {
	t.Helper()
	var paid atomic.Int64
	for account := range accounts {
		var begun, ended sync.WaitGroup
		begun.Add(withdrawalsPerAccount)
		for i := range withdrawalsPerAccount {
			w := withdrawal{key: fmt.Sprint(testenv.UniqueName(), i), account: account, begun: sync.OnceFunc(func() {
				begun.Done()
				begun.Wait()
			})}
			ended.Go(func() {
				defer w.begun()
				if err := withdraw(w); err == nil {
					paid.Add(1)
				} else if !errors.Is(err, errNoFunds) {
					t.Errorf("a withdrawal failed: %v", err)
				}
			})
		}
		ended.Wait()
	}
	if paid.Load() != accounts {
		t.Errorf("%d withdrawals were paid from %d accounts, want one from each", paid.Load(), accounts)
	}
}

// ledger is the prefix of the tables in which each account has one entry of 100.
type ledger string

func newLedger(t *testing.T, db *sql.DB) ledger {
	t.Helper()
	l := ledger(testenv.UniqueName())
	exec := func(format string, args ...any) {
		testenv.Must(t, testenv.ErrorOf(db.ExecContext(context.WithoutCancel(t.Context()), fmt.Sprintf(format, args...))))
	}
	exec("CREATE TABLE %s_accounts (id int PRIMARY KEY)", l)
	exec("CREATE TABLE %s_entries (account int, cents int)", l)
	exec("CREATE TABLE %s_keys (id varchar(100) PRIMARY KEY)", l)
	t.Cleanup(func() { exec("DROP TABLE %[1]s_accounts, %[1]s_entries, %[1]s_keys", l) })
	for account := range accounts {
		exec("INSERT INTO %s_accounts VALUES (%d)", l, account)
	}
	exec("INSERT INTO %[1]s_entries SELECT id, 100 FROM %[1]s_accounts", l)
	return l
}

// withdraw locks the account and sums its entries. It sends its statements through an ORM's
// functions.
func (l ledger) withdraw(w withdrawal, scan func(query string, into *int) error, exec func(statement string) error) error {
	w.begun()
	var id, balance int
	if err := scan(fmt.Sprintf("SELECT id FROM %s_accounts WHERE id = %d FOR UPDATE", l, w.account), &id); err != nil {
		return err
	}
	if err := scan(fmt.Sprintf("SELECT SUM(cents) FROM %s_entries WHERE account = %d", l, w.account), &balance); err != nil {
		return err
	}
	if balance < 100 {
		return errNoFunds
	}
	return exec(fmt.Sprintf("INSERT INTO %s_entries VALUES (%d, -100)", l, w.account))
}

func (l ledger) withdrawWithGORM(db *gorm.DB, w withdrawal) error {
	return l.withdraw(w,
		func(query string, into *int) error { return db.Raw(query).Scan(into).Error },
		func(statement string) error { return db.Exec(statement).Error })
}

// gormService is a program that uses GORM on one server.
type gormService struct {
	ledger

	t        *testing.T
	db       *gorm.DB
	store    *idemsql.Store
	payments *idem.Operation
}

func newGORMService(t *testing.T, server testenv.Name) *gormService {
	t.Helper()
	store, pool := allstores.SQL(t, server)
	pool.SetMaxIdleConns(withdrawalsPerAccount)
	dialector := mysql.New(mysql.Config{Conn: pool.DB})
	if server == testenv.Postgres {
		dialector = postgres.New(postgres.Config{Conn: pool.DB})
	}
	db, err := gorm.Open(dialector)
	testenv.Must(t, err)
	return &gormService{newLedger(t, pool.DB), t, db, store.(*idemsql.Store), stores.Operation(t, "payments", store, idem.ExactlyOnce)}
}

func (s *gormService) withoutIdem(w withdrawal) error {
	return s.db.Transaction(func(tx *gorm.DB) error { return s.withdrawWithGORM(tx, w) })
}

func (s *gormService) withAHandwrittenKeyTable(w withdrawal) error {
	return s.db.Transaction(func(tx *gorm.DB) error {
		if err := tx.Exec(fmt.Sprintf("INSERT INTO %s_keys VALUES (?)", s.ledger), w.key).Error; err != nil {
			return err
		}
		return s.withdrawWithGORM(tx, w)
	})
}

func (s *gormService) joined(w withdrawal) error {
	return s.db.Transaction(func(tx *gorm.DB) error { return s.call(joinGORM(s.t.Context(), s.store, tx), w) })
}

func (s *gormService) behindTheMiddleware(w withdrawal) error {
	return s.serve(w, func(ctx context.Context) error { return s.withdrawWithGORM(gormIn(ctx, s.db), w) })
}

func (s *gormService) nestedBehindTheMiddleware(w withdrawal) error {
	return s.serve(w, func(ctx context.Context) error { return s.call(ctx, w) })
}

func (s *gormService) call(ctx context.Context, w withdrawal) error {
	return idem.Do(ctx, w.key, func(ctx context.Context) error { return s.withdrawWithGORM(gormIn(ctx, s.db), w) }, idem.On(s.payments))
}

func (s *gormService) serve(w withdrawal, handle work) error {
	protect, err := idemhttp.New(s.payments, idemhttp.WithoutPrincipal())
	if err != nil {
		return err
	}
	request, response := httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, "/withdrawals", http.NoBody), httptest.NewRecorder()
	request.Header.Set("Idempotency-Key", w.key)
	protect(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if err = handle(r.Context()); err != nil {
			out.WriteHeader(http.StatusPaymentRequired)
		}
	})).ServeHTTP(response, request)

	if err == nil && response.Code != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.Code, response.Body)
	}
	return err
}

func TestGORMOverdrawsNoAccount(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.MySQL, testenv.MariaDB, testenv.Postgres}, func(t *testing.T, server testenv.Name) {
		t.Helper()
		for name, withdraw := range map[string]func(*gormService, withdrawal) error{
			"without idem":                     (*gormService).withoutIdem,
			"with a handwritten key table":     (*gormService).withAHandwrittenKeyTable,
			"with the middleware":              (*gormService).behindTheMiddleware,
			"with joinGORM":                    (*gormService).joined,
			"with the middleware and one call": (*gormService).nestedBehindTheMiddleware,
		} {
			t.Run(name, func(t *testing.T) {
				s := newGORMService(t, server)
				wantOnePaidPerAccount(t, func(w withdrawal) error { return withdraw(s, w) })
			})
		}
	})
}

// wantNoOverdraft checks calls in idem's transaction and in one that transact begins.
func wantNoOverdraft(t *testing.T, store driver.Driver, transact func(context.Context, work) error, newWithdraw func() withdrawFunc) {
	t.Helper()
	payments := stores.Operation(t, "payments", store, idem.ExactlyOnce)
	withoutTransaction := func(ctx context.Context, fn work) error { return fn(ctx) }
	for _, enter := range []func(context.Context, work) error{withoutTransaction, transact} {
		withdraw := newWithdraw()
		wantOnePaidPerAccount(t, func(w withdrawal) error {
			return enter(t.Context(), func(ctx context.Context) error {
				return idem.Do(ctx, w.key, func(ctx context.Context) error { return withdraw(ctx, w) }, idem.On(payments))
			})
		})
	}
}

type withdrawFunc = func(context.Context, withdrawal) error

func TestBunOverdrawsNoAccount(t *testing.T) {
	t.Parallel()
	store, pool := allstores.SQL(t, testenv.Postgres)
	pool.SetMaxIdleConns(withdrawalsPerAccount)
	db := bun.NewDB(pool.DB, pgdialect.New())
	transact := func(ctx context.Context, fn work) error {
		return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error { return fn(joinBun(ctx, store.(*idemsql.Store), tx)) })
	}

	wantNoOverdraft(t, store, transact, func() withdrawFunc {
		l := newLedger(t, pool.DB)
		return func(ctx context.Context, w withdrawal) error {
			return l.withdraw(w,
				func(query string, into *int) error { return db.NewRaw(query).Conn(bunIn(ctx, db)).Scan(ctx, into) },
				func(statement string) error {
					return testenv.ErrorOf(db.NewRaw(statement).Conn(bunIn(ctx, db)).Exec(ctx))
				})
		}
	})
}

func TestManagerOverdrawsNoAccount(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	wantNoOverdraft(t, d.store, d.Do, func() withdrawFunc {
		l := newLedger(t, d.standard.DB().DB)
		return func(ctx context.Context, w withdrawal) error {
			return d.Do(ctx, func(ctx context.Context) error {
				return l.withdraw(w,
					func(query string, into *int) error {
						rows, _ := d.Conn(ctx).Query(ctx, query) // CollectOneRow returns the error
						var err error
						*into, err = pgx.CollectOneRow(rows, pgx.RowTo[int])
						return err
					},
					func(statement string) error { return testenv.ErrorOf(d.Conn(ctx).Exec(ctx, statement)) })
			})
		}
	})
}
