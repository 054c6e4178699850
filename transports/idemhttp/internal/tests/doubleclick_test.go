package tests_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestDoubleClickedFormPlacesItsOrderUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "shop", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce, idem.WithLogger(quiet))
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(quiet),
		idemhttp.WithKey(idemhttp.KeyFromForm("key")), idemhttp.WithHeaderNames("", idemhttp.DefaultReplayed))
	testenv.Must(t, err)

	var runs, orders atomic.Int32
	began, mayEnd := make(chan struct{}), make(chan struct{})
	order := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		testenv.Must(t, idem.AfterCommit(r.Context(), func(context.Context) { orders.Add(1) }))
		if runs.Add(1) == 1 {
			close(began)
			<-mayEnd
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusSeeOther)
	}))
	click := func(ctx context.Context) int {
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", strings.NewReader("key=k&item=7"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		order.ServeHTTP(w, r)
		return w.Code
	}

	var first sync.WaitGroup
	abandoned, abandon := context.WithCancel(t.Context())
	first.Go(func() { click(abandoned) })
	<-began
	// Nothing shows that the second click is waiting. If it comes only after the rollback, it succeeds too.
	time.AfterFunc(200*time.Millisecond, func() {
		abandon()
		close(mayEnd)
	})
	status := click(t.Context())
	first.Wait()
	if status != http.StatusSeeOther || orders.Load() != 1 {
		t.Errorf("got %d and %d orders, want 303 and one", status, orders.Load())
	}
}
