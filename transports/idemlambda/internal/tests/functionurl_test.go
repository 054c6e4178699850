package tests_test

import (
	"encoding/base64"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemlambda"
)

type response struct {
	status            int
	contentType, body string
}

// serve returns a function that posts a body to h, always with the same key and a timeout of 10
// seconds.
func (f *function) serve(h idemhttp.HandlerFunc) (post func(body string) response) {
	protect, err := idemhttp.New(f.op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(f.log.Logger()))
	testenv.Must(f.t, err)
	handler, err := idemlambda.FunctionURL(f.op, protect(h))
	testenv.Must(f.t, err)

	return func(body string) response {
		request := events.LambdaFunctionURLRequest{
			RawPath: "/payments", Headers: map[string]string{"idempotency-key": "pay-1"},
			Body: base64.StdEncoding.EncodeToString([]byte(body)), IsBase64Encoded: true,
		}
		request.RequestContext.DomainName = "shop.test"
		request.RequestContext.HTTP.Method = http.MethodPost

		got, err := invoke(f.t, handler, &request, 10*time.Second)
		testenv.Must(f.t, err)
		sent, err := io.ReadAll(got.Body)
		testenv.Must(f.t, err)
		return response{got.StatusCode, got.Headers["Content-Type"], string(sent)}
	}
}

func (f *function) wantResponse(got response, status int, text string) {
	f.t.Helper()
	if got.status != status || !strings.Contains(got.body, text) {
		f.t.Errorf("got %+v, want status %d and %q", got, status, text)
	}
}

func TestRetryReceivesTheSameResponse(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtMostOnce, func(f *function) {
		post := f.serve(func(w http.ResponseWriter, r *http.Request) error {
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusCreated)
			_, _ = io.Copy(w, r.Body)
			return f.work(r.Context(), "paid", 0)
		})
		want := response{http.StatusCreated, "text/plain; charset=utf-8", "500"}
		for range 2 {
			if got := post("500"); got != want {
				f.t.Errorf("got %+v, want %+v", got, want)
			}
		}
		f.wantResponse(post("700"), http.StatusUnprocessableEntity, "key_reused")
		f.wantEffects("paid")
	})
}

func TestDeadlinePassesThroughTheMiddleware(t *testing.T) {
	t.Parallel()
	for g, status := range map[idem.Guarantee]int{
		idem.AtLeastOnce: http.StatusServiceUnavailable, idem.AtMostOnce: http.StatusConflict, idem.ExactlyOnce: http.StatusServiceUnavailable,
	} {
		simulate(t, g, func(f *function) {
			post := f.serve(func(_ http.ResponseWriter, r *http.Request) error { return f.work(r.Context(), "paid", time.Hour) })
			f.wantResponse(post("500"), status, "")
		})
	}
}

func TestResponseAfterTheDeadlineIsNotTakenForComplete(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtMostOnce, func(f *function) {
		post := f.serve(func(w http.ResponseWriter, r *http.Request) error {
			_, _ = io.WriteString(w, "the first half")
			<-r.Context().Done()
			return nil
		})
		for range 2 {
			f.wantResponse(post("500"), http.StatusConflict, "outcome_unknown")
		}
	})
}

func TestHandlerThatFlushesStillFinishesBeforeTheFreeze(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		enqueue := f.job(f.op, time.Second)
		post := f.serve(func(w http.ResponseWriter, r *http.Request) error {
			_, _ = io.WriteString(w, "working, ")
			if err := http.NewResponseController(w).Flush(); err != nil {
				return err
			}
			if err := f.work(r.Context(), "paid", time.Second); err != nil {
				return err
			}
			_, _ = io.WriteString(w, "done")
			return enqueue(r.Context(), "email")
		})
		f.wantResponse(post("500"), http.StatusOK, "working, done")
		f.wantEffects("paid", "email")
	})
}

func TestAbortedHandlerIsNeverReportedAsASuccess(t *testing.T) {
	t.Parallel()
	for _, abort := range []func(){func() { panic("a bug") }, func() { panic(http.ErrAbortHandler) }, runtime.Goexit} {
		for _, flushes := range []bool{false, true} {
			simulate(t, idem.AtLeastOnce, func(f *function) {
				got := f.serve(func(w http.ResponseWriter, _ *http.Request) error {
					_, _ = io.WriteString(w, "paid")
					if flushes {
						_ = http.NewResponseController(w).Flush()
					}
					abort()
					return nil
				})("500")
				if got.status != http.StatusInternalServerError || strings.Contains(got.body, "paid") {
					f.t.Errorf("got %+v, want status 500 without the handler's body", got)
				}
			})
		}
	}
}
