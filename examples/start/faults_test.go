package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestPaymentIsBookedOnceAfterEveryFault(t *testing.T) {
	t.Parallel()
	var db *sqlx.DB
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		protect, err := idemhttp.New(p.Operation("payments", idem.ExactlyOnce, idem.Strict()), idemhttp.WithoutPrincipal())
		p.Must(err)
		r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(`{"cents": 500}`))
		r.Header.Set("Idempotency-Key", "pay-42")
		return idemtest.HTTP(protect(http.HandlerFunc(pay)), r)
	}, idemtest.WithStore(func(tb testing.TB) (store driver.Driver) {
		tb.Helper()
		store, db = stores.SQL(tb, testenv.SQLite)
		db.MustExec("CREATE TABLE payments (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL)")
		return store
	}), idemtest.WithCheck(func(idemtest.End) error { return stores.WantRows(db, "payments", 1) }))
}
