package tests_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func optionalKey(t *testing.T, op *idem.Operation) func(http.Handler) http.Handler {
	t.Helper()
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey(), idemhttp.WithLogger(quiet))
	testenv.Must(t, err)
	return protect
}

// readerFunc is an empty reader that calls itself when it's read.
type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestSmallBodyWithoutAKeyHoldsNoConnectionWhileItArrives(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.SQLite)
	handler := optionalKey(t, stores.Operation(t, "payments", store, idem.ExactlyOnce))(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = idemsql.Tx(r.Context())
		_, _ = io.Copy(w, r.Body)
	}))

	inUse := -1
	body := io.MultiReader(strings.NewReader("5"), readerFunc(sync.OnceFunc(func() { inUse = db.Stats().InUse })), strings.NewReader("00"))
	r, w := httptest.NewRequest(http.MethodPost, "/payments", body), httptest.NewRecorder()
	r.ContentLength = 3
	handler.ServeHTTP(w, r)
	if inUse != 0 || w.Body.String() != "500" {
		t.Errorf("got %q with %d connections in use during the upload, want 500 with none", w.Body, inUse)
	}
}

func TestBodyWithoutAKeyReachesTheHandlerWhateverItsDeclaredLength(t *testing.T) {
	t.Parallel()
	protect := optionalKey(t, stores.Operation(t, "payments", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce))
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		fmt.Fprint(w, len(body), err)
	})

	for _, size := range []int{0, 100, 32 << 10, 32<<10 + 1, 1 << 20} { // the larger ones are what decompression makes of 100 bytes
		for _, end := range []error{io.EOF, io.ErrUnexpectedEOF} {
			send := func(h http.Handler) string {
				body := io.MultiReader(strings.NewReader(strings.Repeat("x", size)), iotest.ErrReader(end))
				r, w := httptest.NewRequest(http.MethodPost, "/payments", body), httptest.NewRecorder()
				r.ContentLength = 100
				h.ServeHTTP(w, r)
				return w.Body.String()
			}
			if got, want := send(protect(handler)), send(handler); got != want {
				t.Errorf("the handler read %q, but without idem %q", got, want)
			}
		}
	}
}
