package enlist

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

const paymentsTable = "CREATE TABLE payments (id BIGSERIAL PRIMARY KEY, amount BIGINT)"

// crash tells a child process when to kill itself during a payment.
type crash struct {
	URL         string
	AfterCommit bool
}

const crashingService testenv.Child[crash] = "IDEM_TEST_ENLIST_CRASH"

func TestMain(m *testing.M) {
	crashingService.Main(payAndCrash)
	m.Run()
}

func TestPagesShowTheTestedCode(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		return string(text)
	}
	source := read("enlist.go") + read("enlist_test.go")
	snippet := regexp.MustCompile("```(?:go|diff)\n([^`]*(?:each customer and path|store.Enlist|payOrder)[^`]*)```")

	for page, want := range map[string]int{"docs/how-to/use-transactions.md": 2, "docs/how-to/serve-http.md": 1} {
		snippets := snippet.FindAllStringSubmatch(read("../../"+page), -1)
		if len(snippets) != want {
			t.Errorf("%s has %d snippets from this example, want %d", page, len(snippets), want)
		}
		for _, match := range snippets {
			for line := range strings.Lines(match[1]) {
				if !strings.Contains(source, strings.Trim(line, "+ \n")) {
					t.Errorf("%s shows a line that isn't in the example: %s", page, line)
				}
			}
		}
	}
}

func TestHandlerWritesOneRowAfterEveryFault(t *testing.T) {
	t.Parallel()
	exploreWantingOneRow(t, func(p *idemtest.Process, s service) idemtest.Call {
		handler, err := routes(p.Store(), s.pay)
		p.Must(err)
		return idemtest.HTTP(handler, newRequest(t.Context(), "ann", "k-1", 500))
	})
}

func TestOrderIDAsTheKeyWritesOneRowAfterEveryFault(t *testing.T) {
	t.Parallel()
	const customer = "ann"
	order := struct{ ID string }{ID: "order-7"}
	exploreWantingOneRow(t, func(p *idemtest.Process, s service) idemtest.Call {
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithOwnTransaction())
		p.Must(err)
		payOrder := func(ctx context.Context) error { return testenv.ErrorOf(insertPayment(ctx, s.db, s.store, 500)) }
		return idemtest.Do(func(ctx context.Context) error {
			err := idem.Do(ctx, order.ID, payOrder, idem.On(payments), idem.WithScope(customer), idem.WithRetention(idem.RetainForever))
			return err
		})
	})
}

func TestHandlerWorksWithoutAStoreOrTheMiddleware(t *testing.T) {
	t.Parallel()
	db := newSQLiteService(t).db
	response := httptest.NewRecorder()
	service{db: db}.pay(response, newRequest(t.Context(), "ann", "", 500))
	if response.Code != http.StatusCreated {
		t.Errorf("got %d %s, want 201", response.Code, response.Body)
	}
	crowd.WantNumber(t, db, "SELECT sum(amount) FROM payments", 500)
}

// Four customers choose the same six keys, and request i pays 2 to the power of i, so the total
// shows which ones were recorded.
func TestConcurrentCustomersWithEqualKeysEachPayOnce(t *testing.T) {
	t.Parallel()
	const requests = 24
	db := crowd.Postgres(t, paymentsTable)
	handler, err := newHandler(t.Context(), db)
	testenv.Must(t, err)

	statuses := crowd.Send(t, handler, requests, func(i int) *http.Request {
		return newRequest(t.Context(), fmt.Sprint("customer-", i%4), fmt.Sprint("key-", i/4), 1<<i)
	})

	if crowd.Count(statuses, http.StatusCreated) != requests {
		t.Errorf("got the statuses %v, want only 201", statuses)
	}
	crowd.WantNumber(t, db, "SELECT sum(amount) FROM payments", 1<<requests-1)
}

func TestRetryAfterAKillWaitsForTheLeaseAndPaysOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		afterCommit bool
		want        string
	}{
		"before the commit": {afterCommit: false, want: `"amount":500`},
		"after the commit":  {afterCommit: true, want: "response_omitted"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := crowd.Postgres(t, paymentsTable)
			handler, err := newHandler(t.Context(), db)
			testenv.Must(t, err)
			wantRetry := func(want string) {
				t.Helper()
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, newRequest(t.Context(), "ann", "k-1", 500))
				if !strings.Contains(response.Body.String(), want) {
					t.Errorf("the retry received %d %s, want %s", response.Code, response.Body, want)
				}
			}

			var schema string
			testenv.Must(t, db.QueryRow("SELECT current_schema()").Scan(&schema))
			url := testenv.Backend(t, testenv.Postgres) + "&search_path=" + schema
			output, err := crashingService.Command(t, crash{URL: url, AfterCommit: c.afterCommit}).CombinedOutput()
			if err == nil || !strings.Contains(string(output), "crashing") {
				t.Fatalf("the service ended with %v and %q, want a crash", err, output)
			}

			testenv.Must(t, testenv.ErrorOf(db.Exec("UPDATE idem_records SET lease_end = lease_end + 3600e6 WHERE state = 1")))
			wantRetry("in_progress")
			testenv.Must(t, testenv.ErrorOf(db.Exec("UPDATE idem_records SET lease_end = claimed_at WHERE state = 1")))
			wantRetry(c.want)
			wantRetry(c.want)
			crowd.WantNumber(t, db, "SELECT sum(amount) FROM payments", 500)
		})
	}
}

// payAndCrash runs in a child process, and returns only if it can't start.
func payAndCrash(c crash) error {
	ctx := context.Background()
	db, err := sql.Open("pgx", c.URL)
	if err != nil {
		return err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return err
	}

	handler, err := routes(store, func(w http.ResponseWriter, r *http.Request) {
		if c.AfterCommit {
			service{db: db, store: store}.pay(w, r)
		}
		fmt.Println("crashing")
		testenv.Die()
	})
	if err != nil {
		return err
	}
	handler.ServeHTTP(httptest.NewRecorder(), newRequest(ctx, "ann", "k-1", 500))
	return nil
}

func exploreWantingOneRow(t *testing.T, build func(*idemtest.Process, service) idemtest.Call) {
	t.Helper()
	var s service
	emptyStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		s = newSQLiteService(tb)
		return s.store
	})
	oneRow := idemtest.WithCheck(func(idemtest.End) error { return allstores.WantRows(s.store.DB(), "payments", 1) })
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call { return build(p, s) }, emptyStore, oneRow, idemtest.WithLateRetry(72*time.Hour))
}

func newSQLiteService(tb testing.TB) service {
	tb.Helper()
	store, db := allstores.SQL(tb, testenv.SQLite)
	db.MustExec("CREATE TABLE payments (id INTEGER PRIMARY KEY, amount BIGINT)")
	return service{db: db.DB, store: store.(*idemsql.Store)}
}
