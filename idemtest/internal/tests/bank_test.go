package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// This file has the parts that the handlers in the tests of Process.DB are made of.

const (
	debit       = "UPDATE accounts SET balance = balance - 500 WHERE balance >= 500"
	record      = "INSERT INTO payments VALUES (500)"
	audit       = "INSERT INTO audit VALUES ('payment')"
	readBalance = "SELECT balance FROM accounts"
)

var (
	errDeclined = errors.New("insufficient funds")
	quiet       = idem.WithLogger(slog.New(slog.DiscardHandler))
)

// bank is a database with one account, and the store on it.
type bank struct {
	db    *sql.DB
	store *idemsql.Store
}

// newBank uses an in-memory database, which is lost if a crash closes its last connection.
func newBank(t *testing.T) bank {
	t.Helper()
	db, err := sql.Open("sqlite", idemsql.SQLiteDSN(":memory:"))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return newBankOn(t, db)
}

// newFileBank uses a database file, which a handler can read while idem's transaction is open.
func newFileBank(t *testing.T) bank {
	t.Helper()
	db, err := sql.Open("sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "bank.db")))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return newBankOn(t, db)
}

// newPostgresBank uses lib/pq, on which the store prepares its statements.
func newPostgresBank(t *testing.T) bank {
	t.Helper()
	schema := testenv.UniqueName()
	db, err := sql.Open("postgres", testenv.Backend(t, testenv.Postgres)+"&search_path="+schema)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(db.Exec("CREATE SCHEMA "+schema)))
	t.Cleanup(func() {
		testenv.Must(t, errors.Join(testenv.ErrorOf(db.Exec("DROP SCHEMA "+schema+" CASCADE")), db.Close()))
	})
	return newBankOn(t, db)
}

func newBankOn(t *testing.T, db *sql.DB) bank {
	t.Helper()
	const tables = "CREATE TABLE accounts (balance BIGINT); CREATE TABLE payments (amount BIGINT); CREATE TABLE audit (note TEXT)"
	testenv.Must(t, testenv.ErrorOf(db.Exec(tables)))
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	return bank{db: db, store: store}
}

// startingWith is the WithStore option for an account with the given balance.
func (b bank) startingWith(balance int) idemtest.Option {
	return idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		const empty = "DELETE FROM idem_records; DELETE FROM accounts; DELETE FROM payments; DELETE FROM audit; "
		testenv.Must(tb, testenv.ErrorOf(b.db.Exec(fmt.Sprintf(empty+"INSERT INTO accounts VALUES (%d)", balance))))
		return b.store
	})
}

// endingWith is the WithCheck option for the account's final balance.
func (b bank) endingWith(want int) idemtest.Option {
	return idemtest.WithCheck(func(idemtest.End) error {
		var got int
		if err := b.db.QueryRow(readBalance).Scan(&got); err != nil || got == want {
			return err
		}
		return fmt.Errorf("the balance is %d, want %d", got, want)
	})
}

// explore tests a payment that succeeds, unless opts say otherwise.
func (b bank) explore(t *testing.T, build func(service) idemtest.Call, opts ...idemtest.Option) {
	t.Helper()
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		return build(b.newService(p, p.DB(b.db)))
	}, append([]idemtest.Option{b.startingWith(2000)}, opts...)...)
}

// service is what one process gives its handler.
type service struct {
	process  *idemtest.Process
	db       *sql.DB
	store    *idemsql.Store
	payments *idem.Operation
}

func (b bank) newService(p *idemtest.Process, db *sql.DB) service {
	payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithOwnTransaction(), quiet)
	p.Must(err)
	return service{process: p, db: db, store: b.store, payments: payments}
}

// work is a part of a transaction.
type work func(context.Context, *sql.Tx) error

func (s service) inTx(ctx context.Context, parts ...work) error {
	tx, err := s.begin(ctx, parts...)
	if err != nil {
		return err
	}
	return tx.Commit()
}

// begin returns a transaction that's ready to commit.
func (s service) begin(ctx context.Context, parts ...work) (*sql.Tx, error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		if err := part(ctx, tx); err != nil {
			_ = tx.Rollback()
			return nil, err
		}
	}
	return tx, nil
}

func (s service) enlist(ctx context.Context, tx *sql.Tx) error {
	return testenv.ErrorOf(s.store.Enlist(ctx, tx))
}

func exec(statement string) work {
	return func(ctx context.Context, tx *sql.Tx) error { return testenv.ErrorOf(tx.ExecContext(ctx, statement)) }
}

func withdraw(ctx context.Context, tx *sql.Tx) error {
	result, err := tx.ExecContext(ctx, debit)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n > 0 {
		return err
	}
	return errDeclined
}

// pay follows every rule.
func (s service) pay(ctx context.Context) error { return s.inTx(ctx, s.enlist, withdraw, exec(record)) }

func (s service) execOnPool(ctx context.Context, statement string) error {
	return testenv.ErrorOf(s.db.ExecContext(ctx, statement))
}

func (s service) read(ctx context.Context) error {
	return s.db.QueryRowContext(ctx, readBalance).Scan(new(int))
}

// job returns a function that enqueues run in an enlisted transaction.
func (s service) job(run func(context.Context) error) work {
	jobs, err := idem.New("jobs", s.process.Store(), idem.AtLeastOnce, quiet)
	s.process.Must(err)
	s.process.Resume(jobs)
	enqueue, err := idem.Later(jobs, "notify", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) error {
		return run(ctx)
	}, idem.WithUniqueKeys())
	s.process.Must(err)

	return func(ctx context.Context, tx *sql.Tx) error {
		ctx, err := s.store.Enlist(ctx, tx)
		if err != nil {
			return err
		}
		return enqueue(ctx, "payment-1")
	}
}

func (s service) protect(h http.Handler) http.Handler {
	protect, err := idemhttp.New(s.payments, idemhttp.WithoutPrincipal())
	s.process.Must(err)
	return protect(h)
}

// serve runs pay behind the middleware, and responds as the guide says to.
func (s service) serve(pay func(context.Context) error) idemtest.Call {
	return post(s.protect(responding(pay)))
}

func responding(pay func(context.Context) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch err := pay(r.Context()); {
		case err == nil:
			w.WriteHeader(http.StatusCreated)
		case errors.Is(err, errDeclined):
			w.WriteHeader(http.StatusPaymentRequired)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
}

func post(h http.Handler) idemtest.Call {
	r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
	r.Header.Set("Idempotency-Key", "k-1")
	return idemtest.HTTP(h, r)
}

// declineIf turns any error into a decline if the handler is mistaken.
func declineIf(mistaken bool, err error) error {
	if mistaken && err != nil {
		return errDeclined
	}
	return err
}

// ignoreIf drops an error if the handler is mistaken.
func ignoreIf(mistaken bool, err error) error {
	if mistaken {
		return nil
	}
	return err
}
