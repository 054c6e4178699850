package rules

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// departures are the rules for clients that leave before they have the response.
var departures = map[string]func(t *testing.T, s Setup){
	"the handler continues after its client has left, and a retry gets the response": func(t *testing.T, s Setup) {
		t.Helper()
		a, _ := s.depart(t, func(w http.ResponseWriter, r *http.Request, leave func()) {
			leave()
			if err := r.Context().Err(); err != nil && s.Guarantee != idem.ExactlyOnce {
				t.Error("the handler is cancelled:", err)
			}
			_, _ = io.WriteString(w, "done")
		})
		if replayed := a.Header.Get("Idempotency-Replayed") == "true"; a.Body != "done" || replayed != (s.Guarantee != idem.ExactlyOnce) {
			t.Errorf("got %+v, want the response, replayed unless the transaction was rolled back", a)
		}
	},
	"a retry gets the whole response although its client has left in the middle of it": func(t *testing.T, s Setup) {
		t.Helper()
		a, _ := s.depart(t, func(w http.ResponseWriter, _ *http.Request, leave func()) {
			for i := range 100 {
				if _, err := fmt.Fprint(w, i, ","); err != nil {
					t.Error("the handler cannot write:", err)
				}
				if err := http.NewResponseController(w).Flush(); err != nil {
					t.Error("the handler cannot flush:", err)
				}
				if i == 1 {
					leave()
				}
			}
		})
		replayed := a.Header.Get("Idempotency-Replayed") == "true"
		if !strings.HasPrefix(a.Body, "0,1,2,") || !strings.HasSuffix(a.Body, ",99,") || replayed != (s.Guarantee != idem.ExactlyOnce) {
			t.Errorf("got %+v, want the whole response, replayed unless the transaction was rolled back", a)
		}
	},
	"the handler finishes its work although its client leaves a response that is too long to store": func(t *testing.T, s Setup) {
		t.Helper()
		a, runs := s.depart(t, func(w http.ResponseWriter, _ *http.Request, leave func()) {
			leave()
			for range 100 {
				if _, err := io.WriteString(w, strings.Repeat("x", 10_000)); err != nil {
					t.Error("the handler cannot write:", err)
				}
			}
		}, idemhttp.WithMaxResponse(1000))
		if want := map[bool]int64{true: 2, false: 1}[s.Guarantee == idem.ExactlyOnce]; a.Status != http.StatusOK || runs != want {
			t.Errorf("got %d runs and the status %d, want %d and 200; ExactlyOnce rolls back and runs again", runs, a.Status, want)
		}
	},
	"a response that breaks off is not stored, even if its client has left": func(t *testing.T, s Setup) {
		t.Helper()
		var runs atomic.Int64
		a, _ := s.depart(t, func(w http.ResponseWriter, _ *http.Request, leave func()) {
			if runs.Add(1) > 1 {
				_, _ = io.WriteString(w, "all")
				return
			}
			_, _ = io.WriteString(w, "a part")
			_ = http.NewResponseController(w).Flush()
			leave()
			panic(http.ErrAbortHandler) // as a reverse proxy does if its service dies
		})
		s.wantAll(t, a)
	},
	"a response whose handler fails after a flush is not stored, and its client notices that": func(t *testing.T, s Setup) {
		t.Helper()
		failures := []error{io.ErrUnexpectedEOF}
		if !s.Buffered { // otherwise nothing has been sent, and a permanent failure is an ordinary outcome
			failures = append(failures, idem.Permanent(errors.New("declined")))
		}
		for _, failure := range failures {
			s.wantSecondRun(t, s.Serve(t), failure.Error(), idemhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
				_, _ = io.WriteString(w, "a part")
				_ = http.NewResponseController(w).Flush()
				return failure
			}).ServeHTTP)
		}
	},
	"a body that is shorter than announced is not replayed as a whole one": func(t *testing.T, s Setup) {
		t.Helper()
		v := s.Serve(t)
		v.Handler = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			_, _ = io.WriteString(w, "a part")
		}
		if s.Buffered { // the router corrects the length, so the body is whole
			first, second := v.Send(Request{Key: "k"}), v.Send(Request{Key: "k"})
			if first.Body != "a part" || second.Body != first.Body || v.Runs.Load() != 1 {
				t.Errorf("got %+v and %+v after %d runs, want the same body after one", first, second, v.Runs.Load())
			}
			return
		}
		if a, err := v.Try(t.Context(), Request{Key: "k"}); err == nil {
			t.Errorf("got %+v, want a broken response", a)
		}
		if a := v.Send(Request{Key: "k"}); a.Header.Get("Idempotency-Replayed") != "omitted" || v.Runs.Load() != 1 {
			t.Errorf("got %+v after %d runs, want the status without a body", a, v.Runs.Load())
		}
	},
	"a response that ends because the lease is lost is not stored": func(t *testing.T, s Setup) {
		t.Helper()
		if s.Guarantee == idem.ExactlyOnce {
			return // there is no lease
		}
		for _, flush := range []bool{false, true} {
			v := s.serveWithShortLease(t)
			s.wantSecondRun(t, v, fmt.Sprint("flush ", flush), func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, "a part")
				if flush {
					_ = http.NewResponseController(w).Flush()
				}
				<-r.Context().Done()
			})
		}
	},
	"a request is forwarded once although its client leaves in the middle of a long response": func(t *testing.T, s Setup) {
		t.Helper()
		if s.Guarantee == idem.ExactlyOnce {
			return // the transaction is rolled back
		}
		var leave func()
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "first part")
			_ = http.NewResponseController(w).Flush()
			leave()
			_, _ = io.WriteString(w, strings.Repeat("x", 1_000_000))
		}))
		t.Cleanup(service.Close)
		to, err := url.Parse(service.URL)
		testenv.Must(t, err)
		a, runs := s.depart(t, func(w http.ResponseWriter, r *http.Request, l func()) {
			leave = l
			httputil.NewSingleHostReverseProxy(to).ServeHTTP(w, r)
		}, idemhttp.WithMaxResponse(1000))
		if a.Status != http.StatusOK || runs != 1 {
			t.Errorf("got %d runs and %d, want one run and its status", runs, a.Status)
		}
	},
}

// wantSecondRun sends a request whose handler ends in the middle of its response, and sends it
// again.
func (s Setup) wantSecondRun(t *testing.T, v *Service, key string, first http.HandlerFunc) {
	t.Helper()
	v.Handler = func(w http.ResponseWriter, r *http.Request) {
		if v.Runs.Load() == 1 {
			first(w, r)
			return
		}
		_, _ = io.WriteString(w, "all")
	}
	if a, err := v.Try(t.Context(), Request{Key: key}); err == nil && a.Status == http.StatusOK {
		t.Errorf("%s: the client gets %+v as a complete response", key, a)
	}
	s.wantAll(t, v.Send(Request{Key: key}))
}

// wantAll checks the answer to a request whose first run was interrupted.
func (s Setup) wantAll(t *testing.T, a Answer) {
	t.Helper()
	if s.Guarantee == idem.AtMostOnce {
		a.WantProblem(t, http.StatusConflict, "outcome_unknown")
	} else if a.Body != "all" {
		t.Errorf("got %+v, want the response of the second run", a)
	}
}

// depart sends a request, and repeats it after the client of the first one has left. The client
// leaves when the handler calls leave, which returns when the server has noticed. depart returns
// the response to the second request, and how many times the handler has run.
func (s Setup) depart(
	t *testing.T, handle func(w http.ResponseWriter, r *http.Request, leave func()), opts ...idemhttp.Option,
) (retry Answer, runs int64) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	noticed := make(chan struct{})
	notice := sync.OnceFunc(func() { close(noticed) })
	router := s.router
	s.Build = func(protect Middleware, fn http.Handler) http.Handler {
		protected := router(protect, fn)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			context.AfterFunc(r.Context(), notice)
			protected.ServeHTTP(w, r)
		})
	}
	v := s.Serve(t, opts...)
	returned := make(chan struct{})
	once := sync.OnceFunc(func() { close(returned) })
	var departure sync.Once // the retry's client stays
	v.Handler = func(w http.ResponseWriter, r *http.Request) {
		defer once()
		handle(w, r, func() {
			departure.Do(func() {
				cancel()
				<-noticed
				if s.Guarantee == idem.ExactlyOnce {
					<-r.Context().Done() // it ends a moment after the server's context, and the handler could commit in between
				}
			})
		})
	}
	_, _ = v.Try(ctx, Request{Key: "k"}) // the client may get a response or an error
	<-returned
	retry = v.Send(Request{Key: "k"})
	for began := time.Now(); retry.Header.Get("Retry-After") != "" && time.Since(began) < time.Minute; { // the outcome is not stored yet
		time.Sleep(time.Millisecond)
		retry = v.Send(Request{Key: "k"})
	}
	return retry, v.Runs.Load()
}
