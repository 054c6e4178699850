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
