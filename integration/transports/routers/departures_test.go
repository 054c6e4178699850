package routers_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// These tests cover clients that stall or leave in the middle of a request.

func TestHandlerThatStopsBecauseItsClientLeftDoesNotUseUpTheWarning(t *testing.T) {
	t.Parallel()
	for _, router := range []string{"net/http, outside", "chi"} {
		t.Run(router, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			payments, err := idem.New("payments", sqlite(t), idem.ExactlyOnce, idem.WithLogger(log.Logger()))
			testenv.Must(t, err)
			protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(log.Logger()))
			testenv.Must(t, err)
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			app := routers[router](protect, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				idemsql.Tx(r.Context())
				if ctx.Err() == nil {
					leave()
					<-r.Context().Done()
				}
			}))

			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/refunds", http.NoBody)
			r.Header.Set("Idempotency-Key", "k")
			app.ServeHTTP(httptest.NewRecorder(), r)
			if warnings := log.Lines("counts as a success"); len(warnings) > 0 {
				t.Fatalf("got the warnings %q, although nothing was stored", warnings)
			}

			post(app)
			if warnings := log.Lines("counts as a success"); len(warnings) != 1 {
				t.Errorf("got the warnings %q, want one for the handler that really wrote nothing", warnings)
			}
		})
	}
}

func TestBrokenBodyWithoutAKeyIsNotAFailureOfTheStore(t *testing.T) {
	t.Parallel()
	for router, build := range onNetHTTP {
		for _, fault := range []string{"stalls", "ends early"} {
			t.Run(router+"/"+fault, func(t *testing.T) {
				t.Parallel()
				var calls atomic.Int64
				payments, err := idem.New("payments", sqlite(t), idem.ExactlyOnce,
					idem.WithObserver(idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) { calls.Add(1) }}))
				testenv.Must(t, err)
				protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey())
				testenv.Must(t, err)
				app := build(protect, http.NotFoundHandler())
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if fault == "stalls" { // as if the server's ReadTimeout had just passed
						_ = http.NewResponseController(w).SetReadDeadline(time.Now())
					}
					app.ServeHTTP(w, r)
				}))
				defer server.Close()

				conn, err := net.Dial("tcp", server.Listener.Addr().String())
				testenv.Must(t, err)
				defer conn.Close()
				_, err = io.WriteString(conn, "POST /payments HTTP/1.1\r\nHost: shop\r\nContent-Length: 10\r\n\r\nhalf")
				testenv.Must(t, err)
				if fault == "ends early" {
					testenv.Must(t, conn.(*net.TCPConn).CloseWrite())
				}
				res, err := http.ReadResponse(bufio.NewReader(conn), nil)
				testenv.Must(t, err)
				defer res.Body.Close()
				body, err := io.ReadAll(res.Body)
				testenv.Must(t, err)

				if res.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), `"body_unreadable"`) || calls.Load() > 0 {
					t.Errorf("got %d %s after %d calls, want body_unreadable and no call", res.StatusCode, body, calls.Load())
				}
			})
		}
	}
}

func TestReadErrorWithoutAKeyReachesTheHandlerWhileTheClientIsThere(t *testing.T) {
	t.Parallel()
	for router, build := range onNetHTTP {
		t.Run(router, func(t *testing.T) {
			t.Parallel()
			payments, err := idem.New("payments", sqlite(t), idem.ExactlyOnce)
			testenv.Must(t, err)
			protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey())
			testenv.Must(t, err)
			var received error
			app := build(protect, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, received = io.ReadAll(r.Body)
				w.WriteHeader(http.StatusUnsupportedMediaType)
			}))

			undecodable := errors.New("invalid gzip header")
			r := httptest.NewRequest(http.MethodPost, "/payments", iotest.ErrReader(undecodable))
			r.ContentLength = 10
			w := httptest.NewRecorder()
			app.ServeHTTP(w, r)
			if w.Code != http.StatusUnsupportedMediaType || !errors.Is(received, undecodable) {
				t.Errorf("got %d after the handler received %v, want its own response to the read error", w.Code, received)
			}
		})
	}
}
