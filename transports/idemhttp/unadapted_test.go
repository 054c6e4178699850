package idemhttp_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
)

// sharedWriter looks like gin's writer, which all of a request's handlers can reach.
type sharedWriter struct {
	*httptest.ResponseRecorder

	written  bool
	statuses []int
}

func newSharedWriter() *sharedWriter { return &sharedWriter{ResponseRecorder: httptest.NewRecorder()} }

func (w *sharedWriter) Written() bool { return w.written }
func (w *sharedWriter) Status() int   { return w.Code }

func (w *sharedWriter) WriteHeader(status int) {
	w.ResponseRecorder.WriteHeader(status)
	w.statuses = append(w.statuses, status)
}

func TestResponseThatBypassesTheMiddlewareIsLoggedAndNotStored(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]struct{ runs, lines int }{
		http.StatusCreated:    {runs: 2, lines: 2},
		http.StatusEarlyHints: {runs: 1}, // it only precedes the response
	} {
		route := newStubRoute(t, likeGin, idem.AtLeastOnce, nil)
		for range 2 {
			w := newSharedWriter()
			route.protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				route.runs++
				w.WriteHeader(status)
			})).ServeHTTP(w, keyedPost(t.Context()))
		}
		route.log.WantLines(t, want.lines, "bypassed the middleware")
		if route.runs != want.runs {
			t.Errorf("after %d: got %d runs, want %d", status, route.runs, want.runs)
		}
	}
}

func TestAbortThatCannotBreakTheConnectionSendsA500UnlessTheResponseBegan(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		written, flushes bool
		want             []int
	}{
		"nothing was sent":           {want: []int{http.StatusInternalServerError}},
		"other middleware responded": {written: true},
		"the handler flushed":        {flushes: true, want: []int{http.StatusCreated}},
	} {
		w := newSharedWriter()
		w.written = c.written
		func() {
			defer func() { _ = recover() }()
			behind(t, inMemory(t), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusCreated)
				if c.flushes {
					w.(http.Flusher).Flush()
				}
				panic(http.ErrAbortHandler)
			})).ServeHTTP(w, keyedPost(t.Context()))
		}()
		if !slices.Equal(w.statuses, c.want) {
			t.Errorf("%s: got the statuses %v, want %v", name, w.statuses, c.want)
		}
	}
}

func TestHandlerThatCannotStartOverIsNotRerunAfterAConflict(t *testing.T) {
	t.Parallel()
	inChain, streamed := newSharedWriter(), httptest.NewRecorder()
	for name, c := range map[string]struct {
		w      http.ResponseWriter
		status *int
		r      *http.Request
	}{
		"in a router's chain":      {inChain, &inChain.Code, keyedPost(t.Context())},
		"its body wasn't retained": {streamed, &streamed.Code, httptest.NewRequest(http.MethodPost, "/pay", io.MultiReader(strings.NewReader("500")))},
	} {
		route := newStubRoute(t, likeGin, idem.ExactlyOnce, nil, idemhttp.WithOptionalKey())
		route.store.nextFailure = driver.ErrConflict
		route.protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			route.runs++
			w.WriteHeader(http.StatusCreated)
		})).ServeHTTP(c.w, c.r)
		if *c.status != http.StatusServiceUnavailable || route.runs != 1 {
			t.Errorf("%s: got %d after %d runs, want 503 after 1", name, *c.status, route.runs)
		}
	}
}

// breakableWriter is a sharedWriter whose connection can be broken.
type breakableWriter struct{ *sharedWriter }

func (breakableWriter) SetWriteDeadline(time.Time) error { return nil }

func TestAbortSendsNothingIfNoRouterWouldTurnItIntoASuccess(t *testing.T) {
	t.Parallel()
	plain, breakable := httptest.NewRecorder(), breakableWriter{newSharedWriter()}
	for _, w := range []http.ResponseWriter{plain, breakable} {
		func() {
			defer func() {
				if got, _ := recover().(error); !errors.Is(got, http.ErrAbortHandler) {
					t.Errorf("%T: got the panic %v, want the handler's", w, got)
				}
			}()
			behind(t, inMemory(t), http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })).ServeHTTP(w, keyedPost(t.Context()))
		}()
	}
	if plain.Code != http.StatusOK || len(breakable.statuses) > 0 {
		t.Errorf("got the statuses %d and %v, want none to be written", plain.Code, breakable.statuses)
	}
}

// chiRoute looks like the routing state that chi keeps in a request's context.
type chiRoute string

func (r chiRoute) RoutePattern() string { return string(r) }

func TestNotFoundIsStoredOnlyIfChiFoundARoute(t *testing.T) {
	t.Parallel()
	type routeKey struct{}
	for pattern, want := range map[chiRoute]int{"/pay": 1, "": 2} {
		runs := 0
		h := behind(t, inMemory(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			runs++
			r.Context().Value(routeKey{})
			w.WriteHeader(http.StatusNotFound)
		}))
		for range 2 {
			h.ServeHTTP(httptest.NewRecorder(), keyedPost(context.WithValue(t.Context(), routeKey{}, pattern)))
		}
		if runs != want {
			t.Errorf("with the pattern %q: got %d runs, want %d", pattern, runs, want)
		}
	}
}

// countedChiRoute counts how often it's read.
type countedChiRoute struct{ reads int }

func (r *countedChiRoute) RoutePattern() string {
	r.reads++
	return "/pay"
}

// chi reuses its state for another request, while a goroutine may still hold this one's context.
func TestOnlyTheFirstLookupReadsChisState(t *testing.T) {
	t.Parallel()
	type routeKey struct{}
	route := new(countedChiRoute)
	var lookUp func(key any) any
	behind(t, inMemory(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lookUp = r.Context().Value
		lookUp(routeKey{})
		w.WriteHeader(http.StatusCreated)
	})).ServeHTTP(httptest.NewRecorder(), keyedPost(context.WithValue(t.Context(), routeKey{}, route)))

	before := route.reads
	if lookUp(routeKey{}) == nil || route.reads != before {
		t.Errorf("got %d reads after the request ended, want the state to be returned unread", route.reads-before)
	}
}
