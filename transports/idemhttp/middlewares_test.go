package idemhttp_test

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// compress is a middleware that compresses responses. Its response writer has no method Unwrap, as
// in many simple middlewares.
func compress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") != "gzip" {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		defer func() { _ = z.Close() }()
		next.ServeHTTP(&compressed{w, z}, r)
	})
}

type compressed struct {
	http.ResponseWriter

	z *gzip.Writer
}

func (c *compressed) Write(p []byte) (int, error) {
	n, err := c.z.Write(p)
	return n, errors.Join(err, c.z.Flush())
}

func TestHeadersOfAnOuterMiddlewareAreNotReplayed(t *testing.T) {
	t.Parallel()
	s := onMemory
	s.Build = func(protect rules.Middleware, fn http.Handler) http.Handler { return compress(protect(fn)) }
	v := s.Serve(t)
	v.Handler = func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "paid") }
	v.Send(rules.Request{Key: "k", Header: http.Header{"Accept-Encoding": {"gzip"}}})
	a := v.Send(rules.Request{Key: "k", Header: http.Header{"Accept-Encoding": {"identity"}}})
	if a.Body != "paid" || a.Header.Get("Content-Encoding") != "" {
		t.Errorf("got %+v, want a response that is not compressed", a)
	}
}

func TestFailureReplacesWhatAnInnerMiddlewareHasWritten(t *testing.T) {
	t.Parallel()
	s := onMemory
	s.Build = func(protect rules.Middleware, fn http.Handler) http.Handler { return protect(compress(fn)) }
	v := s.Serve(t)
	v.Handler = idemhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Location", "/payments/1")
		_, _ = io.WriteString(w, "half of it")
		return errDeclined
	}).ServeHTTP
	for range 2 {
		a := v.Send(rules.Request{Key: "k", Header: http.Header{"Accept-Encoding": {"gzip"}}})
		a.WantProblem(t, http.StatusInternalServerError, "failed")
		if !strings.HasSuffix(a.Body, "}\n") || a.Header.Get("Location") != "" {
			t.Errorf("got %+v, want a complete problem document without a Location", a)
		}
	}
}

func TestFailureInsideABatchDoesNotFailTheBatch(t *testing.T) {
	t.Parallel()
	v := onMemory.Serve(t)
	api := http.NewServeMux()
	api.Handle("POST /pay", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	api.Handle("POST /mail", idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return context.DeadlineExceeded }))
	v.Handler = func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusMultiStatus)
		for _, path := range []string{"/pay", "/mail"} {
			part := httptest.NewRecorder()
			inner, err := http.NewRequestWithContext(r.Context(), http.MethodPost, path, http.NoBody)
			testenv.Must(t, err)
			api.ServeHTTP(part, inner)
			fmt.Fprint(w, path, " ", part.Code, ";")
		}
	}
	for range 2 {
		a := v.Send(rules.Request{Key: "k"})
		if a.Status != http.StatusMultiStatus || a.Body != "/pay 200;/mail 500;" || v.Runs.Load() != 1 {
			t.Errorf("got %+v after %d runs, want the batch's response after one run", a, v.Runs.Load())
		}
	}
}

func TestProxiedResponseIsReplayed(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("x", 3000) // longer than the server's buffer, so the response has no Content-Length
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
	t.Cleanup(backend.Close)
	u, err := url.Parse(backend.URL)
	testenv.Must(t, err)
	v := onMemory.Serve(t)
	proxy := httputil.NewSingleHostReverseProxy(u)
	proxy.Transport = backend.Client().Transport
	v.Handler = proxy.ServeHTTP
	for _, replayed := range []string{"", "true"} {
		if a := v.Send(rules.Request{Key: "k"}); a.Body != body || a.Header.Get("Idempotency-Replayed") != replayed {
			t.Errorf("got %d bytes with %v, want %d bytes with Idempotency-Replayed: %q", len(a.Body), a.Header, len(body), replayed)
		}
	}
}

func TestClientErrorWithRetryAfterIsNotStored(t *testing.T) {
	t.Parallel()
	v := onMemory.Serve(t)
	v.Handler = func(w http.ResponseWriter, _ *http.Request) {
		if v.Runs.Load() == 1 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusConflict)
			return
		}
		_, _ = io.WriteString(w, "paid")
	}
	v.Send(rules.Request{Key: "k"})
	if a := v.Send(rules.Request{Key: "k"}); a.Body != "paid" {
		t.Errorf("got %+v, want the response of the second run", a)
	}
}
