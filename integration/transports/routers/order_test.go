package routers_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/jmoiron/sqlx"
	"github.com/labstack/echo/v4"
	echomiddleware "github.com/labstack/echo/v4/middleware"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	cors         = middleware.SetHeader("Access-Control-Allow-Origin", "*")
	authenticate = refuseOn("logged out", http.StatusUnauthorized)
	limitRate    = refuseOn("rate limit", http.StatusTooManyRequests)
)

func refuseOn(event string, status int) rules.Middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Event") == event {
				w.WriteHeader(status)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// recommendedStacks has the order that "Serve HTTP" recommends, for each router.
var recommendedStacks = map[string]func(rules.Middleware, *shop) http.Handler{
	"chi": func(protect rules.Middleware, s *shop) http.Handler {
		pay := idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			return s.pay(w, r, func(name string) string { return chi.URLParam(r, name) })
		}).ServeHTTP
		router := chi.NewRouter()
		router.Use(middleware.Recoverer, cors, middleware.Compress(5), authenticate, limitRate)
		router.With(protect).Post("/accounts/{id}/payments", pay) // pay sets its own deadline
		handler := http.TimeoutHandler(router, time.Minute, "")   // optional; breaks streaming
		return handler
	},
	"gin": func(protect rules.Middleware, s *shop) http.Handler {
		app := gin.New()
		app.Use(gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) {
			next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.Next() })
			cors(authenticate(limitRate(next))).ServeHTTP(c.Writer, c.Request)
			c.Abort()
		})
		app.POST("/accounts/:id/payments", idemgin.Middleware(protect), func(c *gin.Context) {
			if err := s.pay(c.Writer, c.Request, c.Param); err != nil {
				_ = c.Error(err)
			}
		})
		return http.TimeoutHandler(app, time.Minute, "")
	},
	"echo": func(protect rules.Middleware, s *shop) http.Handler {
		app := echo.New()
		app.Logger.SetOutput(io.Discard)
		app.Use(echomiddleware.Recover(), echo.WrapMiddleware(cors), echomiddleware.Gzip(),
			echo.WrapMiddleware(authenticate), echo.WrapMiddleware(limitRate))
		pay := func(c echo.Context) error { return s.pay(c.Response(), c.Request(), c.Param) }
		app.POST("/accounts/:id/payments", pay, idemecho4.Middleware(protect))
		return http.TimeoutHandler(app, time.Minute, "")
	},
}

// shop records a debit for each payment. The Event header says what happens to the request.
type shop struct {
	db      *sqlx.DB
	enlists *idemsql.Store // nil unless the handler has its own transaction
}

func (s *shop) pay(w http.ResponseWriter, r *http.Request, param func(string) string) error {
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	event := r.Header.Get("Event")
	if event == "decline" {
		w.WriteHeader(http.StatusPaymentRequired)
		return nil
	}
	if err := s.debit(ctx); err != nil {
		return err
	}

	switch event {
	case "deadline":
		<-ctx.Done()
		return ctx.Err()
	case "disconnect":
		time.Sleep(2 * time.Second)
	case "hang":
		time.Sleep(61 * time.Second)
	case "panic":
		panic("a bug")
	case "abort":
		w.WriteHeader(http.StatusCreated)
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "text/plain")
	w.WriteHeader(http.StatusCreated)
	_, err := io.WriteString(w, param("id"))
	return err
}

func (s *shop) debit(ctx context.Context) error {
	const insert = "INSERT INTO debits VALUES (1)"
	if tx, ok := idemsql.Tx(ctx); ok {
		return testenv.ErrorOf(tx.ExecContext(ctx, insert))
	}
	tx := s.db.MustBeginTx(ctx, nil)
	defer func() { _ = tx.Rollback() }()
	if s.enlists != nil {
		if _, err := s.enlists.Enlist(ctx, tx.Tx); err != nil {
			return err
		}
	}
	tx.MustExecContext(ctx, insert)
	return tx.Commit()
}

func TestRecommendedOrderKeepsEveryGuarantee(t *testing.T) {
	t.Parallel()
	// Each result has the first response, the retry's response, and the number of debits. If there
	// are several, they follow modes.
	modes := []string{"Enlist", "AtLeastOnce", "AtMostOnce", "ExactlyOnce"}
	failed := []string{"unfinished 409 1", "unfinished 201 2", "unfinished 409 1", "unfinished 201 1"}
	for event, results := range map[string][]string{
		"success":    {"201 201 1"},
		"decline":    {"402 402 0", "402 402 0", "402 402 0", "402 201 1"},
		"logged out": {"401 201 1"},
		"rate limit": {"429 201 1"},
		"disconnect": {"unfinished 201 1"},
		"hang":       {"unfinished 201 1"},
		"deadline":   failed,
		"panic":      failed,
		"abort":      failed,
	} {
		for router := range recommendedStacks {
			for i, mode := range modes {
				t.Run(event+"/"+router+"/"+mode, func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						if got, want := payAndRetry(t, router, mode, event), results[i%len(results)]; got != want {
							t.Errorf("got %q, want %q", got, want)
						}
					})
				})
			}
		}
	}
}

func payAndRetry(t *testing.T, router, mode, event string) string {
	t.Helper()
	store, db := allstores.SQL(t, testenv.SQLite)
	db.MustExec("CREATE TABLE debits (cents integer)")
	s, logger := &shop{db: db}, new(testenv.Log).Logger()
	opts := []idem.OperationOption{idem.WithLogger(logger)}
	if mode == "Enlist" {
		s.enlists, opts = store.(*idemsql.Store), append(opts, idem.WithOwnTransaction())
	}
	guarantee := cmp.Or(map[string]idem.Guarantee{"AtMostOnce": idem.AtMostOnce, "ExactlyOnce": idem.ExactlyOnce}[mode], idem.AtLeastOnce)
	protect, err := idemhttp.New(stores.Operation(t, "payments", store, guarantee, opts...), idemhttp.WithoutPrincipal(), idemhttp.WithLogger(logger))
	testenv.Must(t, err)
	app := recommendedStacks[router](protect, s)

	first := sendPayment(t, app, "ann", event)
	sendPayment(t, app, "bob", "logged out") // takes any state that the router released too early
	time.Sleep(5 * time.Second)
	retry := sendPayment(t, app, "ann", "retry")
	if got := sendPayment(t, app, "ann", "logged out"); got != "401" {
		t.Errorf("a duplicate without credentials received %s, want 401", got)
	}
	var debits int
	testenv.Must(t, db.Get(&debits, "SELECT count(*) FROM debits"))
	return fmt.Sprint(first, " ", retry, " ", debits)
}

// sendPayment returns the status, or "unfinished" for a 5xx or a broken connection.
func sendPayment(t *testing.T, app http.Handler, account, event string) (status string) {
	t.Helper()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	if event == "disconnect" {
		time.AfterFunc(time.Second, disconnect)
	}
	r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, "/accounts/"+account+"/payments", http.NoBody), httptest.NewRecorder()
	r.Header = http.Header{"Idempotency-Key": {"k"}, "Event": {event}}
	if event != "retry" {
		r.Header.Set("Accept-Encoding", "gzip")
	}
	defer func() {
		if recover() != nil || w.Code >= http.StatusInternalServerError {
			status = "unfinished"
		}
	}()
	app.ServeHTTP(w, r)
	if event == "retry" && w.Code == http.StatusCreated && (w.Body.String() != account || w.Header().Get("Access-Control-Allow-Origin") == "") {
		t.Errorf("the retry received %q with %v, want %q with a CORS header", w.Body, w.Header(), account)
	}
	return strconv.Itoa(w.Code)
}

func TestRecommendedOrderIsTheOneThatIsTested(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		content, err := os.ReadFile(path)
		testenv.Must(t, err)
		return strings.Join(strings.Fields(string(content)), " ")
	}
	_, section, _ := strings.Cut(read("../../../docs/how-to/serve-http.md"), "## Middleware order")
	_, code, _ := strings.Cut(section, "```go")
	if code, _, _ = strings.Cut(code, "```"); code == "" || !strings.Contains(read("order_test.go"), code) {
		t.Errorf("no test contains the guide's example: %s", code)
	}
}
