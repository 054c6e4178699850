package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
)

func TestLateRetryInsertsNoSecondPayment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := bubbledb.New(t)
		testenv.Must(t, testenv.ErrorOf(db.ExecContext(t.Context(), schema)))
		store, err := idemsql.Open(t.Context(), db)
		testenv.Must(t, err)
		s, err := newShop(store, func(context.Context, string, payment) error { return nil })
		testenv.Must(t, err)

		for _, delay := range []time.Duration{0, forgetful.LateRetry} {
			time.Sleep(delay)
			w := httptest.NewRecorder()
			r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(`{"cents":500}`))
			r.Header.Set("X-Customer", "ann")
			r.Header.Set("Idempotency-Key", "order-7")
			s.handler.ServeHTTP(w, r)
			if w.Code != http.StatusCreated {
				t.Errorf("after %v, got the response %d %s, want status 201", delay, w.Code, w.Body)
			}
			testenv.Must(t, s.events.Drain(t.Context()))
		}

		var payments int
		testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&payments))
		if payments != 1 {
			t.Errorf("got %d payments, want 1", payments)
		}
	})
}
