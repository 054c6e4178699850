package idemhttp_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestFormsDuplicateWaitsUnlessTheProgramOrClientCanDecide(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		guarantee  idem.Guarantee
		opts       []idem.OperationOption
		header     string
		wantStatus int
	}{
		"at least once":       {guarantee: idem.AtLeastOnce, wantStatus: http.StatusSeeOther},
		"at most once":        {guarantee: idem.AtMostOnce, wantStatus: http.StatusSeeOther},
		"no wait, by choice":  {guarantee: idem.AtMostOnce, opts: []idem.OperationOption{idem.WithWait(0)}, wantStatus: http.StatusConflict},
		"a key in the header": {guarantee: idem.AtMostOnce, header: "k", wantStatus: http.StatusConflict},
	} {
		synctest.Test(t, func(t *testing.T) {
			protect, err := idemhttp.New(stores.Operation(t, "shop", stores.Memory(t), row.guarantee, append(row.opts, idem.WithLogger(quiet))...),
				idemhttp.WithoutPrincipal(), idemhttp.WithLogger(quiet), idemhttp.WithKey(idemhttp.KeyFromForm("key")),
				idemhttp.WithHeaderNames(idemhttp.DefaultKeyHeader, idemhttp.DefaultReplayed))
			testenv.Must(t, err)
			var orders atomic.Int32
			order := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(time.Second)
				if r.Context().Err() == nil {
					orders.Add(1)
				}
				w.WriteHeader(http.StatusSeeOther)
			}))
			click := func(ctx context.Context) int {
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", strings.NewReader("key=k&item=7"))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				if row.header != "" {
					r.Header.Set(idemhttp.DefaultKeyHeader, row.header)
				}
				w := httptest.NewRecorder()
				order.ServeHTTP(w, r)
				return w.Code
			}

			var first sync.WaitGroup
			abandoned, abandon := context.WithCancel(t.Context())
			first.Go(func() { click(abandoned) })
			synctest.Wait()
			abandon()
			status := click(t.Context())
			first.Wait()
			if status != row.wantStatus || orders.Load() != 1 {
				t.Errorf("%s: got %d and %d orders, want %d and one", name, status, orders.Load(), row.wantStatus)
			}
		})
	}
}
