package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// paymentGateway is an at-most-once gateway and its store.
type paymentGateway struct {
	*gateway.Gateway

	store driver.Driver
}

func beforePayments(t *testing.T, service http.HandlerFunc) paymentGateway {
	t.Helper()
	store := stores.Memory(t)
	g, err := configured("policy: {guarantee: at-most-once}", listen(t, service), store, io.Discard)
	testenv.Must(t, err)
	return paymentGateway{g, store}
}

func (g paymentGateway) wantListed(t *testing.T, want int) {
	t.Helper()
	page, err := admin.New(g.store, nil).List(t.Context(), admin.ListParams{Status: admin.Unknown})
	if testenv.Must(t, err); len(page.Records) != want {
		t.Errorf("got %d unknown outcomes, want %d", len(page.Records), want)
	}
}

func TestEveryUnmarkedServerErrorIsListed(t *testing.T) {
	t.Parallel()
	for status, wantRetry := range map[int]string{408: "paid", 500: "paid", 502: "outcome_unknown", 503: "paid", 504: "outcome_unknown", 524: "paid"} {
		g := beforePayments(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "paid", status) })
		wantBody(t, send(g, "POST /pay", "", key), "paid")
		wantBody(t, send(g, "POST /pay", "", key), wantRetry)
		g.wantListed(t, 1)
	}
}

func TestStatusThatLeavesTheOutcomeOpenIsLogged(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	timeOut := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGatewayTimeout) })
	g, err := configured("policy: {guarantee: at-most-once}", listen(t, timeOut), stores.Memory(t), &log)
	testenv.Must(t, err)
	send(g, "POST /pay", "", key)
	if !strings.Contains(log.String(), "status=504") {
		t.Errorf("the log lacks the status:\n%s", &log)
	}
}

// refusingStore fails each claim with the error that refusal returns, if any.
type refusingStore struct {
	driver.Driver

	refusal func() error
}

func (s refusingStore) Unwrap() driver.Driver { return s.Driver }

func (s refusingStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := s.refusal(); err != nil {
		return driver.ClaimResult{}, err
	}
	return s.Driver.Claim(ctx, p)
}

var quiet = slog.New(slog.DiscardHandler)

func withMiddleware(t *testing.T, store driver.Driver, h http.Handler, opts ...idemhttp.Option) http.HandlerFunc {
	t.Helper()
	opts = append(opts, idemhttp.WithLogger(quiet))
	protect, err := idemhttp.New(stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithLogger(quiet)), opts...)
	testenv.Must(t, err)
	return protect(h).ServeHTTP
}

func TestRefusalBeforeTheServicesHandlerIsPaidOnRetryAndNotListed(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"a full store", "a session store that's down", "a mistake in the setup"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			var isFixed atomic.Bool
			failIf := func(name string, err error) error {
				if name != cause || isFixed.Load() {
					return nil
				}
				return err
			}
			store := refusingStore{stores.Memory(t), func() error { return failIf("a full store", errors.New("the disk is full")) }}
			g := beforePayments(t, withMiddleware(t, store, numbering(), idemhttp.WithMarkedRefusals(),
				idemhttp.WithPrincipal(func(*http.Request) (string, error) {
					return "ann", failIf("a session store that's down", context.DeadlineExceeded)
				}),
				idemhttp.WithFingerprint(func(*http.Request, []byte) ([]byte, error) {
					return []byte("500"), failIf("a mistake in the setup", errors.New("a bug"))
				})))

			refusal := send(g, "POST /pay", "", key)
			wantBody(t, refusal, `"status":50`)
			wantHeader(t, refusal, "Idempotency-Unreached", "")
			g.wantListed(t, 0)
			isFixed.Store(true)
			wantBody(t, send(g, "POST /pay", "", key), "run 1")
		})
	}
}

func TestLoadSheddingMarksOnlyTheRequestsThatItRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "payments", busyStore{spy.New(t), 2 * time.Second}, idem.AtLeastOnce,
			idem.WithLoadShedding(time.Second), idem.WithLogger(quiet))
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithMarkedRefusals(), idemhttp.WithLogger(quiet))
		testenv.Must(t, err)
		service := protect(numbering())
		refused, _ := sendBurst(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Idempotency-Fence", "7")
			service.ServeHTTP(w, r)
			status, mark := w.(*httptest.ResponseRecorder).Code, w.Header().Get("Idempotency-Unreached")
			if (mark == "7") != (status == http.StatusServiceUnavailable) {
				t.Errorf("a %d has the mark %q", status, mark)
			}
		}), "POST /pay", overload.RestingLimit+1)
		if refused != 1 {
			t.Errorf("got %d refusals, want 1", refused)
		}
	})
}

func TestRefusalAfterTheServicesHandlerStartedIsListed(t *testing.T) {
	t.Parallel()
	down := refusingStore{stores.Memory(t), func() error { return errors.New("the store is down") }}
	marking := []idemhttp.Option{idemhttp.WithoutPrincipal(), idemhttp.WithMarkedRefusals()}
	services := map[string]http.HandlerFunc{
		"nested middleware": withMiddleware(t, stores.Memory(t), withMiddleware(t, down, numbering(), marking...), marking...),
	}
	for _, nested := range []*idem.Error{
		{Reason: idem.ErrStore}, {Reason: idem.ErrPending}, {Reason: idem.ErrInProgress}, {Reason: idem.ErrOutcomeUnknown, Final: true},
	} {
		services[fmt.Sprint("returned ", nested.Reason)] = withMiddleware(t, stores.Memory(t),
			idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nested }), marking...)
		services[fmt.Sprint("written ", nested.Reason)] = func(w http.ResponseWriter, r *http.Request) { idemhttp.WriteError(w, r, nested) }
	}
	for name, service := range services {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := beforePayments(t, service)
			send(g, "POST /pay", "", key)
			g.wantListed(t, 1)
		})
	}
}

func TestRefusalThatAServicePassesOnAfterPayingIsListedAndNotPaidAgain(t *testing.T) {
	t.Parallel()
	down := refusingStore{stores.Memory(t), func() error { return errors.New("the store is down") }}
	proxyTo := func(h http.Handler) http.Handler {
		target, err := url.Parse(listen(t, h.ServeHTTP))
		testenv.Must(t, err)
		return httputil.NewSingleHostReverseProxy(target)
	}
	secondGateway, err := configured("policy: {guarantee: at-least-once}", "http://"+testenv.Nobody, down, io.Discard)
	testenv.Must(t, err)
	secondService := withMiddleware(t, down, numbering(), idemhttp.WithoutPrincipal())

	for name, next := range map[string]http.Handler{
		"middleware in the same process": secondService,
		"another service":                proxyTo(secondService),
		"another gateway":                proxyTo(secondGateway),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var payments atomic.Int32
			g := beforePayments(t, func(w http.ResponseWriter, r *http.Request) {
				payments.Add(1)
				next.ServeHTTP(w, r)
			})
			for range 2 {
				wantBody(t, send(g, "POST /pay", "", key), "store_unavailable")
			}
			if got := payments.Load(); got != 1 {
				t.Errorf("got %d payments, want 1", got)
			}
			g.wantListed(t, 1)
		})
	}
}

func TestServicesOwnConflictIsReplayedAndNotListed(t *testing.T) {
	t.Parallel()
	const body = `{"code":"in_progress"}`
	g := beforePayments(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusConflict) })
	for range 2 {
		wantBody(t, send(g, "POST /pay", "", key), body)
	}
	g.wantListed(t, 0)
}
