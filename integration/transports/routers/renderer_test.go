package routers_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	fiber3 "github.com/gofiber/fiber/v3"
	adaptor3 "github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

var errAccountFrozen = idem.Permanent(errors.New("the account is frozen"))

// falseStarts are what a renderer may write before it hands a failure back.
var falseStarts = map[string]struct {
	write       func(http.ResponseWriter)
	onlyHeaders bool
}{
	"nothing": {write: func(http.ResponseWriter) {}, onlyHeaders: true},
	"headers": {onlyHeaders: true, write: func(w http.ResponseWriter) {
		w.Header().Set("Retry-After", "60")
		w.Header().Set("Content-Encoding", "gzip")
	}},
	"a status": {write: func(w http.ResponseWriter) { w.WriteHeader(http.StatusPaymentRequired) }},
	"a body":   {write: func(w http.ResponseWriter) { _, _ = io.WriteString(w, "declined") }},
	"a 500":    {write: func(w http.ResponseWriter) { http.Error(w, "failed", http.StatusInternalServerError) }},
}

func handingBackAfter(write func(http.ResponseWriter)) idemhttp.Option {
	return idemhttp.WithFailureRenderer(func(w http.ResponseWriter, r *http.Request, err error) {
		write(w)
		idemhttp.DefaultFailureRenderer(w, r, err)
	})
}

// debitMode is a way to protect a handler that writes a debit and then fails.
type debitMode struct {
	guarantee idem.Guarantee
	enlists   bool
	commits   bool // the handler commits its enlisted transaction before it fails
	opts      []idem.OperationOption
}

var debitModes = map[string]debitMode{
	"AtLeastOnce":            {guarantee: idem.AtLeastOnce},
	"AtLeastOnce, releasing": {guarantee: idem.AtLeastOnce, opts: []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyRelease)}},
	"AtMostOnce":             {guarantee: idem.AtMostOnce},
	"ExactlyOnce":            {guarantee: idem.ExactlyOnce},
	"Enlist":                 {guarantee: idem.AtLeastOnce, enlists: true, opts: []idem.OperationOption{idem.WithOwnTransaction()}},
	"Enlist, committed":      {guarantee: idem.AtLeastOnce, enlists: true, commits: true, opts: []idem.OperationOption{idem.WithOwnTransaction()}},
}

// frozenAccount serves requests whose handler fails permanently.
type frozenAccount struct {
	debitMode

	store *idemsql.Store
	db    *sqlx.DB
	op    *idem.Operation
}

func newFrozenAccount(t *testing.T, mode debitMode) frozenAccount {
	t.Helper()
	store, db := allstores.SQL(t, testenv.SQLite)
	db.MustExec("CREATE TABLE debits (id text)")
	opts := append([]idem.OperationOption{idem.WithRetention(idem.DefaultRetention)}, mode.opts...) // a webhook requires one
	op := stores.Operation(t, "debits", store, mode.guarantee, opts...)
	return frozenAccount{debitMode: mode, store: store.(*idemsql.Store), db: db, op: op}
}

func (a frozenAccount) debit(ctx context.Context, id string) error {
	const insert = "INSERT INTO debits VALUES (?)"
	if tx, ok := idemsql.Tx(ctx); ok {
		return testenv.ErrorOf(tx.ExecContext(ctx, insert, id))
	}
	if !a.enlists {
		return nil
	}

	tx := a.db.MustBeginTx(ctx, nil)
	defer func() { _ = tx.Rollback() }()
	if _, err := a.store.Enlist(ctx, tx); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, insert, id); err != nil || !a.commits {
		return err
	}
	return tx.Commit()
}

// transcript sends a request and its retry. It describes both responses, how often the handler ran,
// and what it committed.
func (a frozenAccount) transcript(t *testing.T, build builder, keyHeader string, opts ...idemhttp.Option) string {
	t.Helper()
	// Only a 5xx rolls back, so that a renderer's 402 would commit if its status counted.
	opts = append(opts, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(new(testenv.Log).Logger()),
		idemhttp.WithRollback(func(status int) bool { return status >= http.StatusInternalServerError }))
	protect, err := idemhttp.New(a.op, opts...)
	testenv.Must(t, err)

	id := testenv.UniqueName()
	runs := 0
	router := build(protect, idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		runs++
		if err := a.debit(r.Context(), id); err != nil {
			t.Errorf("the debit failed: %v", err)
		}
		return errAccountFrozen
	}))

	var responses []string
	for range 2 {
		r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
		if keyHeader != "" {
			r.Header.Set(keyHeader, id)
		}
		w := httptest.NewRecorder()
		router.ServeHTTP(w, r)
		responses = append(responses, describeResponse(w))
	}

	var debits int
	testenv.Must(t, a.db.Get(&debits, "SELECT count(*) FROM debits WHERE id = ?", id))
	return fmt.Sprintf("%s, then %s, after %d runs and %d debits", responses[0], responses[1], runs, debits)
}

func describeResponse(w *httptest.ResponseRecorder) string {
	res := w.Result()
	defer res.Body.Close()
	res.Header.Del(idemhttp.DefaultKeyHeader)
	return fmt.Sprintf("%d %v %q", res.StatusCode, res.Header, w.Body)
}

// withContext passes on the context that Fiber's adaptors drop.
func withContext(ctx context.Context, fn http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { fn.ServeHTTP(w, r.WithContext(ctx)) }
}

func behindAdaptorOfFiber2(protect rules.Middleware, fn http.Handler) http.Handler {
	app := fiber2.New()
	app.Post("/payments", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error {
		return adaptor2.HTTPHandler(withContext(c.UserContext(), fn))(c)
	})
	return toFast(app.Handler())
}

func behindAdaptorOfFiber3(protect rules.Middleware, fn http.Handler) http.Handler {
	app := fiber3.New()
	app.Post("/payments", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error {
		return adaptor3.HTTPHandler(withContext(c.Context(), fn))(c)
	})
	return toFast(app.Handler())
}

func TestHandedBackFailureEndsAsIfThereWereNoRenderer(t *testing.T) {
	t.Parallel()
	builders := maps.Clone(routers)
	builders["http.TimeoutHandler"] = func(protect rules.Middleware, fn http.Handler) http.Handler {
		return protect(http.TimeoutHandler(fn, time.Hour, ""))
	}
	builders["Fiber 2's adaptor"] = behindAdaptorOfFiber2
	builders["Fiber 3's adaptor"] = behindAdaptorOfFiber3
	routes := map[string]struct {
		keyHeader string
		option    idemhttp.Option
	}{
		"with a key":    {keyHeader: idemhttp.DefaultKeyHeader, option: idemhttp.WithOptionalKey()},
		"without a key": {option: idemhttp.WithOptionalKey()},
		"in a webhook":  {keyHeader: "Webhook-Id", option: idemhttp.WithWebhook(idemhttp.KeyFromHeader("Webhook-Id"))},
	}

	for modeName, mode := range debitModes {
		t.Run(modeName, func(t *testing.T) {
			t.Parallel()
			account := newFrozenAccount(t, mode)
			for routerName, build := range builders {
				hasOwnBuffer := routerName == "http.TimeoutHandler" || strings.Contains(strings.ToLower(routerName), "fiber")
				for routeName, route := range routes {
					isProtected := route.keyHeader != "" || mode.guarantee == idem.ExactlyOnce
					want := account.transcript(t, build, route.keyHeader, route.option)
					for startName, start := range falseStarts {
						// idem can discard a status or a body only from its own buffer, which an
						// unprotected response doesn't have.
						if (!isProtected || hasOwnBuffer) && !start.onlyHeaders {
							continue
						}
						if got := account.transcript(t, build, route.keyHeader, route.option, handingBackAfter(start.write)); got != want {
							t.Errorf("%s, %s, after %s:\n got %s\nwant %s", routerName, routeName, startName, got, want)
						}
					}
				}
			}
		})
	}
}

// decliningStore refuses each commit, as DynamoDB does if a condition fails.
type decliningStore struct{ *idemsql.Store }

func (s decliningStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return s.Store.Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		outcome, err := fn(ctx, claim)
		if err != nil {
			return outcome, err
		}
		return outcome, &errs.DeclinedError{Err: errAccountFrozen}
	})
}

func TestHandedBackDeclineOfACommitReachesGinsMiddleware(t *testing.T) {
	t.Parallel()
	store, _ := allstores.SQL(t, testenv.SQLite)
	op := stores.Operation(t, "debits", decliningStore{store.(*idemsql.Store)}, idem.ExactlyOnce)
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(new(testenv.Log).Logger()),
		idemhttp.WithFailureRenderer(idemhttp.DefaultFailureRenderer))
	testenv.Must(t, err)

	respondToErrors := func(c *gin.Context) {
		c.Next()
		if len(c.Errors) > 0 {
			c.String(http.StatusPaymentRequired, c.Errors.Last().Error())
		}
	}
	app := gin.New()
	app.POST("/payments", respondToErrors, idemgin.Middleware(protect), func(c *gin.Context) { c.String(http.StatusCreated, "paid") })

	if got := post(app); got.Code != http.StatusPaymentRequired || got.Body.String() != errAccountFrozen.Error() {
		t.Errorf("got %d %q, want 402 %q", got.Code, got.Body, errAccountFrozen)
	}
}
