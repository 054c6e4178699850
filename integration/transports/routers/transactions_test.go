package routers_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// ledger is a store with a table of debits. Its next transactions meet the given number of
// conflicts.
type ledger struct {
	driver.Driver

	db        *sqlx.DB
	conflicts int
	service   *rules.Service
}

func (l *ledger) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return l.Driver.(driver.Transactor).Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		outcome, err := fn(ctx, claim)
		if l.conflicts > 0 {
			l.conflicts--
			err = driver.ErrConflict
		}
		return outcome, err
	})
}

// newLedger serves a handler that writes a debit and no response.
func newLedger(t *testing.T, conflicts int, build builder, opts ...idemhttp.Option) *ledger {
	t.Helper()
	l := &ledger{conflicts: conflicts}
	l.Driver, l.db = allstores.SQL(t, testenv.SQLite)
	l.db.MustExec("CREATE TABLE debits (cents integer)")
	l.service = rules.Setup{Open: func(*testing.T) driver.Driver { return l }, Guarantee: idem.ExactlyOnce, Build: build}.Serve(t, opts...)
	l.service.Handler = func(_ http.ResponseWriter, r *http.Request) {
		tx, _ := idemsql.Tx(r.Context())
		tx.MustExec("INSERT INTO debits VALUES (1)")
	}
	return l
}

// want sends a request. The status 0 stands for a broken connection.
func (l *ledger) want(t *testing.T, key string, status, debits int) {
	t.Helper()
	a, _ := l.service.Try(t.Context(), rules.Request{Key: key})
	if err := allstores.WantRows(l.db, "debits", debits); err != nil || a.Status != status {
		t.Errorf("got %+v, %v; want the status %d", a, err, status)
	}
}

// through returns a router with the named adapter, whose handler returns result.
func through(name string, result error) builder {
	return func(protect rules.Middleware, fn http.Handler) http.Handler {
		return adapters[name](protect, func(w http.ResponseWriter, r *http.Request) error {
			fn.ServeHTTP(w, r)
			return result
		})
	}
}

func eachAdapter(t *testing.T, test func(t *testing.T, name string)) {
	t.Helper()
	for name := range adapters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, name)
		})
	}
}

func TestResponseOfTheCentralErrorHandlerIsStored(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		v := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce, Options: permanentStatusErrors, Build: through(name, statusError(402))}.Serve(t)
		v.Handler = func(http.ResponseWriter, *http.Request) {}
		for i, method := range []string{http.MethodPost, http.MethodPost, http.MethodGet} {
			a := v.Send(rules.Request{Method: method, Key: "k"})
			if want := int64(max(i, 1)); a.Status != 402 || a.Body != "central" || v.Runs.Load() != want {
				t.Errorf("got %+v after %d runs, want the central 402 after %d", a, v.Runs.Load(), want)
			}
		}
	})
}

func TestReturnedErrorRollsBack(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		for _, status := range []int{200, 402, 500} {
			want := status
			if name == "idemgin" && status == 200 { // gin's handlers also call c.Error to log what they have survived
				want = 500
			}
			newLedger(t, 0, through(name, statusError(status))).want(t, "k", want, 0)
		}
	})
}

func TestRetryAfterAConflictCommitsOnce(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		l := newLedger(t, 1, through(name, nil))
		if !strings.HasPrefix(name, "idemecho") {
			l.want(t, "k", 503, 0)
		}
		l.want(t, "k", 200, 1)
		l.want(t, "k", 200, 1)
	})
}

// While a route moves to another guarantee, a duplicate can store an error between a conflict and
// the next attempt.
func TestGinSendsNoSuccessForADuplicatesError(t *testing.T) {
	t.Parallel()
	l := &ledger{conflicts: 1}
	l.Driver, _ = allstores.SQL(t, testenv.SQLite)
	serve := func(op *idem.Operation, handle gin.HandlerFunc) int {
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		app := gin.New()
		app.POST("/payments", idemgin.Middleware(protect), handle)
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		app.ServeHTTP(w, r)
		return w.Code
	}
	atLeastOnce := stores.Operation(t, "payments", l.Driver, idem.AtLeastOnce)
	declineDuplicate := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeRetry {
			serve(atLeastOnce, func(c *gin.Context) { _ = c.Error(idem.Permanent(statusError(402))) })
		}
	}})

	exactlyOnce := stores.Operation(t, "payments", l, idem.ExactlyOnce, declineDuplicate)
	if status := serve(exactlyOnce, func(c *gin.Context) { c.String(http.StatusCreated, "paid") }); status != http.StatusServiceUnavailable {
		t.Errorf("got %d, want 503", status)
	}
}

func TestRequestWithoutAnOptionalKeyHasATransaction(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		l := newLedger(t, 1, through(name, nil), idemhttp.WithOptionalKey())
		if !strings.HasPrefix(name, "idemecho") { // the other routers can't run a chain twice
			l.want(t, "", 503, 0)
		}
		l.want(t, "", 200, 1)
		l.want(t, "", 200, 2)
	})
}

func TestChainRunsAgainOnlyIfItCan(t *testing.T) {
	t.Parallel()
	newLedger(t, 1, nil).want(t, "k", 200, 1)
	newLedger(t, 1, routers["chi"]).want(t, "k", 503, 0)

	newLedger(t, 1, func(protect rules.Middleware, fn http.Handler) http.Handler {
		mux := chi.NewRouter()
		mux.With(protect).Post("/{route}", func(w http.ResponseWriter, r *http.Request) {
			fn.ServeHTTP(w, r)
			w.Header().Set("Route", chi.URLParam(r, "route"))
		})
		return mux
	}).want(t, "k", 200, 1)

	newLedger(t, 1, func(protect rules.Middleware, fn http.Handler) http.Handler {
		var unknownRouter sync.Once
		return protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { unknownRouter.Do(func() { fn.ServeHTTP(w, r) }) }))
	}).want(t, "k", 503, 0)
}

// deadlock is the error with which PostgreSQL ends a transaction.
var deadlock = &pgconn.PgError{Code: "40P01"}

func TestSilentSuccessAfterADeadlockIsCommitted(t *testing.T) {
	t.Parallel()
	builders := map[string]func(rules.Middleware, handler) http.Handler{
		"idemecho4":   adapters["idemecho4"],
		"idemecho5":   adapters["idemecho5"],
		"HandlerFunc": func(protect rules.Middleware, fn handler) http.Handler { return protect(idemhttp.HandlerFunc(fn)) },
		"ReportError": func(protect rules.Middleware, fn handler) http.Handler {
			return protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if err := fn(w, r); err != nil {
					idemhttp.ReportError(w, r, err)
					http.Error(w, "failed", http.StatusInternalServerError)
				}
			}))
		},
	}
	for name, build := range builders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, _ := allstores.SQL(t, testenv.Postgres)
			protect, err := idemhttp.New(stores.Operation(t, "debits", store, idem.ExactlyOnce), idemhttp.WithoutPrincipal())
			testenv.Must(t, err)

			runs := 0
			got := postWithKey(build(protect, func(_ http.ResponseWriter, r *http.Request) error {
				_, _ = idemsql.Tx(r.Context())
				if runs++; runs == 1 {
					return deadlock
				}
				return nil
			}))
			if got != http.StatusOK || runs != 2 {
				t.Errorf("got the status %d after %d runs, want 200 after 2", got, runs)
			}
		})
	}
}

func TestHandlerThatARouterSkipsAfterADeadlockIsNoSuccess(t *testing.T) {
	t.Parallel()
	store, _ := allstores.SQL(t, testenv.Postgres)
	protect, err := idemhttp.New(stores.Operation(t, "debits", store, idem.ExactlyOnce), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)

	var unknownRouter sync.Once
	got := postWithKey(protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) (err error) {
		unknownRouter.Do(func() {
			_, _ = idemsql.Tx(r.Context())
			err = deadlock
		})
		return err
	})))
	if got != http.StatusServiceUnavailable {
		t.Errorf("got the status %d, want 503", got)
	}
}

func postWithKey(h http.Handler) (status int) {
	r := httptest.NewRequest(http.MethodPost, "/debits", http.NoBody)
	r.Header.Set("Idempotency-Key", "k")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

func TestResponseAroundTheMiddlewareCommitsNothing(t *testing.T) {
	t.Parallel()
	for _, respond := range []gin.HandlerFunc{
		func(c *gin.Context) { c.String(http.StatusOK, "paid") },
		func(c *gin.Context) { c.Status(http.StatusInternalServerError) },
	} {
		newLedger(t, 0, func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := gin.New()
			app.POST("/payments", func(c *gin.Context) {
				protect(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					c.Request = r
					c.Next()
				})).ServeHTTP(c.Writer, c.Request)
			}, gin.WrapH(fn), respond)
			return app
		}).want(t, "k", 0, 0)
	}
}
