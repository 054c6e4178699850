package idemtest

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
)

// plainMemory returns a memory store without the wrapper that openMemory adds.
func plainMemory(tb testing.TB) driver.Driver {
	tb.Helper()
	store, err := idemmemory.New()
	testenv.Must(tb, err)
	return store
}

// opaque is a wrapper without a method Unwrap.
type opaque struct{ driver.Driver }

func (o opaque) Capabilities() driver.Capabilities {
	caps := o.Driver.Capabilities()
	caps.Guarantees, caps.Features = driver.GuaranteeSet(driver.AtLeastOnce), 0
	return caps
}

func TestCallBehindAnOpaqueWrapperNeedsTheContextOfTheTest(t *testing.T) {
	t.Parallel()
	for ownContext, want := range map[bool]string{false: "", true: "a call escaped the simulation: a wrapper hides Process.Store from its operation"} {
		got := plainReport(t, func(p *Process) Call {
			op, err := idem.New("payments", opaque{p.Store()}, idem.AtLeastOnce)
			p.Must(err)
			charge := p.Effect("charge", Keyed())
			return Func(func(ctx context.Context) (string, error) {
				if ownContext {
					ctx = context.Background()
				}
				return idem.Execute(ctx, "order-7", func(ctx context.Context) (string, error) { return send(ctx, charge) }, idem.On(op))
			})
		})
		if verdict(got) != want {
			t.Errorf("with a context of its own: %t: got %q, want %q", ownContext, got, want)
		}
	}
}

func TestEffectOfAnOperationOnAnotherStoreFailsTheTest(t *testing.T) {
	t.Parallel()
	events, err := idem.New("events", plainMemory(t), idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)
	got := plainReport(t, func(p *Process) Call {
		publish := p.Effect("publish", Keyed())
		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
			return idem.Execute(ctx, "order-7", func(ctx context.Context) (string, error) { return send(ctx, publish) }, idem.On(events))
		})
	})
	if !strings.Contains(got, "publish was called by an operation on another store") {
		t.Errorf("got %q, want that the call has escaped", got)
	}
}

func TestCancelReachesAHandlerBehindAServerAtItsPoint(t *testing.T) {
	t.Parallel()
	got := reports(t, func(p *Process) Call {
		op, charge := quietOperation(p, "payments", idem.AtLeastOnce), p.Effect("charge", Keyed())
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			res, err := idem.ExecuteResult(r.Context(), "order-7", func(ctx context.Context) (bool, error) {
				_, err := send(ctx, charge)
				if errors.Is(err, context.Canceled) {
					return false, nil // the mistake
				}
				return true, err
			}, idem.On(op))
			switch {
			case err != nil:
				w.WriteHeader(http.StatusServiceUnavailable)
			case !res.Value:
				w.WriteHeader(http.StatusPaymentRequired)
			}
		})
		return HTTP(behindAServer(handler), httptest.NewRequest(http.MethodPost, "/", http.NoBody))
	})
	if len(got) != 1 || !strings.Contains(got["cancel after charge"], "failed permanently, but charge") {
		t.Errorf("got %v, want a finding only for the cancellation after the charge", got)
	}
}

func behindAServer(h http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		server := httptest.NewServer(h)
		defer server.Close()
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
		proxy.Transport, proxy.ErrorLog = server.Client().Transport, log.New(io.Discard, "", 0)
		proxy.ServeHTTP(w, r)
	}
}

func TestWarningOfVerifyIsLoggedOnceForAllSchedules(t *testing.T) { //nolint:tparallel // schedules run one after the other
	t.Parallel()
	var logged testenv.Log
	Explore(t, func(p *Process) Call {
		op := quietOperation(p, "payments", idem.AtLeastOnce, idem.WithLogger(logged.Logger()))
		p.Must(op.Verify(t.Context()))
		return Do(func(ctx context.Context) error {
			return idem.Do(ctx, "order-7", func(context.Context) error { return nil }, idem.On(op))
		})
	}, WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		return warning{plainMemory(tb)}
	}))
	if got := logged.Lines("writes may be lost"); len(got) != 1 {
		t.Errorf("got the warning %d times, want once", len(got))
	}
}

// warning is a store whose Verify warns.
type warning struct{ driver.Driver }

func (w warning) Unwrap() driver.Driver { return w.Driver }

func (warning) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	return driver.VerifyResult{Warnings: []string{"writes may be lost"}}, nil
}
