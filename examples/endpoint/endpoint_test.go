package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// crash tells a child process when to kill itself during a payment.
type crash struct {
	URL         string
	AfterCommit bool
}

const crashingService testenv.Child[crash] = "IDEM_TEST_ENDPOINT_CRASH"

func TestMain(m *testing.M) {
	crashingService.Main(payAndCrash)
	m.Run()
}

func TestHandlerWritesOneRowAfterEveryFault(t *testing.T) {
	t.Parallel()
	exploreWantingOneRow(t, func(p *idemtest.Process) idemtest.Call {
		handler, err := routes(p.Store(), pay)
		p.Must(err)
		return idemtest.HTTP(handler, newRequest(t.Context(), "ann"))
	})
}

func TestOrderIDAsTheKeyWritesOneRowAfterEveryFault(t *testing.T) {
	t.Parallel()
	const customer = "ann"
	order := struct{ ID string }{ID: "order-7"}
	payOrder := func(ctx context.Context) error {
		tx, ok := idemsql.Tx(ctx)
		if !ok {
			return errors.New("payOrder has no transaction")
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO payments (amount) VALUES (500)")
		return err
	}

	exploreWantingOneRow(t, func(p *idemtest.Process) idemtest.Call {
		payments, err := idem.New("payments", p.Store(), idem.ExactlyOnce)
		p.Must(err)
		return idemtest.Func(func(ctx context.Context) (struct{}, error) {
			err := idem.Do(ctx, order.ID, payOrder, idem.On(payments), idem.WithScope(customer), idem.WithRetention(idem.RetainForever))
			return struct{}{}, err
		})
	})
}

func TestConcurrentRetriesAfterAKillLeaveOneRowPerCustomer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		afterCommit   bool
		rowsAfterKill int
	}{
		"before the commit": {afterCommit: false, rowsAfterKill: 0},
		"after the commit":  {afterCommit: true, rowsAfterKill: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, db := newPostgresSchema(t)
			handler, err := newHandler(t.Context(), db.DB, pay)
			testenv.Must(t, err)

			output, err := crashingService.Command(t, crash{URL: url, AfterCommit: c.afterCommit}).CombinedOutput()
			if err == nil || !strings.Contains(string(output), "crashing after status 201") {
				t.Fatalf("the service ended with %v and %q, want a crash after a payment", err, output)
			}
			testenv.Must(t, allstores.WantRows(db, "payments", c.rowsAfterKill))

			responses := make([]*httptest.ResponseRecorder, 8)
			var clients sync.WaitGroup
			for i := range responses {
				clients.Go(func() { responses[i] = sendUntilFinal(t.Context(), handler, "ann") })
			}
			clients.Wait()
			for _, got := range responses {
				if want := responses[0].Body.String(); got.Code != http.StatusCreated || got.Body.String() != want {
					t.Errorf("got %d %s, want 201 %s", got.Code, got.Body, want)
				}
			}
			testenv.Must(t, allstores.WantRows(db, "payments", 1))

			sendUntilFinal(t.Context(), handler, "bob")
			testenv.Must(t, allstores.WantRows(db, "payments", 2))
		})
	}
}

// payAndCrash runs in a child process, and returns only if it can't start.
func payAndCrash(c crash) error {
	ctx := context.Background()
	die := func(response *httptest.ResponseRecorder) {
		fmt.Println("crashing after status", response.Code)
		testenv.Die()
	}
	handle := pay
	if !c.AfterCommit {
		handle = func(_ http.ResponseWriter, r *http.Request) {
			response := httptest.NewRecorder()
			pay(response, r)
			die(response)
		}
	}

	handler, err := newHandler(ctx, sqlx.MustOpen("pgx", c.URL).DB, handle)
	if err != nil {
		return err
	}
	die(sendUntilFinal(ctx, handler, "ann"))
	return nil
}

func exploreWantingOneRow(t *testing.T, build func(*idemtest.Process) idemtest.Call) {
	t.Helper()
	var db *sqlx.DB
	emptyStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		store, fresh := allstores.SQL(tb, testenv.SQLite)
		db = fresh
		db.MustExec("CREATE TABLE payments (id INTEGER PRIMARY KEY, amount BIGINT)")
		return store
	})
	oneRow := idemtest.WithCheck(func(idemtest.End) error { return allstores.WantRows(db, "payments", 1) })
	idemtest.Explore(t, build, emptyStore, oneRow, idemtest.WithLateRetry(72*time.Hour))
}

// newPostgresSchema creates a schema with an empty payments table, and drops it after the test.
func newPostgresSchema(t *testing.T) (url string, db *sqlx.DB) {
	t.Helper()
	schema := testenv.UniqueName()
	url = testenv.Backend(t, testenv.Postgres) + "&search_path=" + schema
	db = sqlx.MustOpen("pgx", url)
	db.SetMaxOpenConns(4)
	db.MustExec("CREATE SCHEMA " + schema)
	t.Cleanup(func() {
		db.MustExec("DROP SCHEMA " + schema + " CASCADE")
		testenv.Must(t, db.Close())
	})
	db.MustExec("CREATE TABLE payments (id BIGSERIAL PRIMARY KEY, amount BIGINT)")
	return url, db
}

func newRequest(ctx context.Context, customer string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/payments", strings.NewReader(`{"amount":500}`))
	r.Header.Set("X-Customer", customer)
	r.Header.Set("Idempotency-Key", "k-1")
	return r
}

// sendUntilFinal retries a payment for as long as the response has a Retry-After header.
func sendUntilFinal(ctx context.Context, handler http.Handler, customer string) *httptest.ResponseRecorder {
	for {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, newRequest(ctx, customer))
		if response.Header().Get("Retry-After") == "" {
			return response
		}
		time.Sleep(10 * time.Millisecond)
	}
}
