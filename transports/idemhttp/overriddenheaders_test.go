package idemhttp_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestReplayKeepsAHeaderThatTheHandlerReplacedButNotOneThatItExtended(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", memory(t), idem.AtLeastOnce)
	protect, err := idemhttp.New(op, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "sandbox")
		w.Header().Set("Access-Control-Allow-Origin", "https://shop.example")
		w.Header().Add("X-Added", "handler")
		w.Header().Set("X-Joined", w.Header().Get("X-Joined")+", handler")
		w.WriteHeader(http.StatusCreated)
	}))

	want := map[string]string{
		"Content-Security-Policy": "sandbox", "Access-Control-Allow-Origin": "retry", "X-Added": "retry", "X-Joined": "retry", "X-Untouched": "retry",
	}
	var w *httptest.ResponseRecorder
	for _, outerValue := range []string{"first", "retry"} {
		w = httptest.NewRecorder()
		for name := range want {
			w.Header().Set(name, outerValue)
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil)
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		handler.ServeHTTP(w, r)
	}
	for name, value := range want {
		if got := w.Header().Values(name); len(got) != 1 || got[0] != value {
			t.Errorf("%s: got %q, want %q", name, got, value)
		}
	}
}

func TestLowercaseHeaderIsReplayedUnlessOuterMiddlewareHasItsOwn(t *testing.T) {
	t.Parallel()
	protect, err := idemhttp.New(inMemory(t), idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	const onlyInner, both = "x-order", "x-region"
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), http.Header{onlyInner: {"o-1"}, both: {"handler"}})
		w.WriteHeader(http.StatusCreated)
	}))

	var got map[string][]string
	for range 2 {
		w := httptest.NewRecorder()
		w.Header().Set("X-Region", "outer")
		handler.ServeHTTP(w, keyedPost(t.Context()))
		got = w.Header()
	}
	if len(got[onlyInner]) != 1 || got[both] != nil {
		t.Errorf("the replay has %v, want %s but not the handler's %s", got, onlyInner, both)
	}
}
