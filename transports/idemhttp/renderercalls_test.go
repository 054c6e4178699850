package idemhttp_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestRendererRunsOnceUnlessABufferHidesWhetherItWrote(t *testing.T) {
	t.Parallel()
	decline := idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined })
	for name, tc := range map[string]struct {
		handler http.Handler
		body    string
		want    int
	}{
		"silent, without a buffer": {decline, "", http.StatusInternalServerError},
		"a body, behind a buffer":  {http.TimeoutHandler(decline, time.Hour, ""), "declined", http.StatusOK},
	} {
		calls := 0
		protect, err := idemhttp.New(inMemory(t), idemhttp.WithoutPrincipal(), idemhttp.WithLogger(new(testenv.Log).Logger()),
			idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) {
				calls++
				if tc.body != "" {
					_, _ = io.WriteString(w, tc.body)
				}
			}))
		testenv.Must(t, err)

		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/payments", nil), httptest.NewRecorder()
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		protect(tc.handler).ServeHTTP(w, r)
		if w.Code != tc.want || calls != 1 {
			t.Errorf("%s: got %d after %d calls, want %d after 1", name, w.Code, calls, tc.want)
		}
	}
}

// flushingAtTheEnd holds a response, and then streams its status.
func flushingAtTheEnd(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		held := httptest.NewRecorder()
		next.ServeHTTP(held, r)
		w.WriteHeader(held.Code)
		w.(http.Flusher).Flush()
	}
}

func TestRenderersEmptyResponseIsSentAndQuestionedOnlyIfABufferCouldHaveMadeItUp(t *testing.T) {
	t.Parallel()
	decline := idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined })
	buffered := http.TimeoutHandler(decline, time.Hour, "")
	wrapped := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { decline.ServeHTTP(behindAWrapper{w}, r) })
	for name, tc := range map[string]struct {
		handler           http.Handler
		status, wantCalls int
	}{
		"200 without a buffer": {decline, http.StatusOK, 1},
		"200 behind a wrapper": {wrapped, http.StatusOK, 1},
		"200 that was flushed": {flushingAtTheEnd(decline), http.StatusOK, 1},
		"204 behind a buffer":  {buffered, http.StatusNoContent, 1},
		"200 behind a buffer":  {buffered, http.StatusOK, 2},
	} {
		calls := 0
		w := sentTo("/pay").send(behind(t, inMemory(t), tc.handler, idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) {
			if calls++; calls > 1 {
				panic("a second call that fails shows nothing about the first")
			}
			w.WriteHeader(tc.status)
		})))
		if w.Code != tc.status || calls != tc.wantCalls {
			t.Errorf("%s: got %d after %d calls, want %d after %d", name, w.Code, calls, tc.status, tc.wantCalls)
		}
	}
}

func TestRendererThatHandedBackAFailureIsNotQuestionedAboutAnEmptyResponse(t *testing.T) {
	t.Parallel()
	calls := 0
	decline := idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined })
	sentTo("/pay").send(behind(t, inMemory(t), http.TimeoutHandler(decline, time.Hour, ""), idemhttp.WithLogger(quiet),
		idemhttp.WithProblemWriter(func(http.ResponseWriter, *http.Request, idemhttp.Problem) {}),
		idemhttp.WithFailureRenderer(func(w http.ResponseWriter, r *http.Request, err error) {
			calls++
			idemhttp.DefaultFailureRenderer(w, r, err)
		})))
	if calls != 1 {
		t.Errorf("got %d calls, want 1", calls)
	}
}
