package routers_test

import (
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// withBufferingWriters returns the routers, and the writers that send a 200 if they receive nothing.
func withBufferingWriters() map[string]builder {
	builders := maps.Clone(routers)
	builders["http.TimeoutHandler"] = func(protect rules.Middleware, fn http.Handler) http.Handler {
		return protect(http.TimeoutHandler(fn, time.Hour, ""))
	}
	builders["http.TimeoutHandler in gin"] = func(protect rules.Middleware, fn http.Handler) http.Handler {
		return routers["idemgin"](protect, http.TimeoutHandler(fn, time.Hour, ""))
	}
	builders["Fiber 2's adaptor"] = behindAdaptorOfFiber2
	builders["Fiber 3's adaptor"] = behindAdaptorOfFiber3
	return builders
}

func TestSilentRendererEndsAsIfThereWereNone(t *testing.T) {
	t.Parallel()
	silent := idemhttp.WithFailureRenderer(func(http.ResponseWriter, *http.Request, error) {})
	for modeName, mode := range debitModes {
		t.Run(modeName, func(t *testing.T) {
			t.Parallel()
			account := newFrozenAccount(t, mode)
			for routerName, build := range withBufferingWriters() {
				want := account.transcript(t, build, idemhttp.DefaultKeyHeader)
				if got := account.transcript(t, build, idemhttp.DefaultKeyHeader, silent); got != want {
					t.Errorf("%s:\n got %s\nwant %s", routerName, got, want)
				}
			}
		})
	}
}

// wantStoredStatus checks that a request and its retry receive status, after a single run.
func wantStoredStatus(t *testing.T, name string, build builder, status int, fn idemhttp.HandlerFunc, opts ...idemhttp.Option) {
	t.Helper()
	op := stores.Operation(t, "payments", memory(t), idem.AtLeastOnce, idem.WithRetention(time.Hour))
	protect, err := idemhttp.New(op, append(opts, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(new(testenv.Log).Logger()))...)
	testenv.Must(t, err)
	runs := 0
	app := build(protect, idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error { runs++; return fn(w, r) }))
	if first, retry := post(app).Code, post(app).Code; first != status || retry != status || runs != 1 {
		t.Errorf("%s: got %d and %d after %d runs, want %d twice after 1", name, first, retry, runs, status)
	}
}

func declining(http.ResponseWriter, *http.Request) error { return errAccountFrozen }

func TestEmptySuccessIsStoredIfItIsMeant(t *testing.T) {
	t.Parallel()
	silent := idemhttp.WithFailureRenderer(func(http.ResponseWriter, *http.Request, error) {})
	acknowledging := idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusOK) })
	asWebhook := idemhttp.WithWebhook(idemhttp.KeyFromHeader(idemhttp.DefaultKeyHeader))
	for name, build := range withBufferingWriters() {
		wantStoredStatus(t, name+", a silent success", build, http.StatusOK, func(http.ResponseWriter, *http.Request) error { return nil }, silent)
		wantStoredStatus(t, name+", a renderer's own 200", build, http.StatusOK, declining, acknowledging)
		wantStoredStatus(t, name+", a webhook", build, http.StatusOK, declining, silent, asWebhook)
	}
}

func TestOnlyAStatusFromGinsRendererCountsAsItsResponse(t *testing.T) {
	t.Parallel()
	build := func(protect rules.Middleware, fn http.Handler) http.Handler {
		app := gin.New()
		app.POST("/:route", idemgin.Middleware(protect), gin.WrapH(fn))
		return app
	}
	failingLate := func(w http.ResponseWriter, _ *http.Request) error {
		w.WriteHeader(http.StatusCreated)
		return errAccountFrozen
	}
	for set, want := range map[int]int{0: http.StatusInternalServerError, http.StatusOK: http.StatusOK, http.StatusPaymentRequired: http.StatusPaymentRequired} {
		renderer := idemhttp.WithFailureRenderer(func(_ http.ResponseWriter, r *http.Request, _ error) {
			if c, _ := idemgin.Context(r); set != 0 {
				c.Status(set)
			}
		})
		wantStoredStatus(t, http.StatusText(set), build, want, failingLate, renderer)
	}
}
