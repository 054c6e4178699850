package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// AtLeastOnce is left out: the page is there to show its second charge.
func TestNoFaultChargesTwice(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtMostOnce, idem.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			var a app
			idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
				_, protect, err := middleware(p.Store(), g)
				p.Must(err)
				r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(`{"amount": 500}`))
				r.Header.Set("Idempotency-Key", "pay-42")
				return idemtest.HTTP(protect(a.pay(g)), r)
			}, idemtest.WithStore(func(tb testing.TB) (store driver.Driver) {
				tb.Helper()
				store, a.db = stores.SQL(tb, testenv.SQLite)
				a.db.MustExec(schema)
				return store
			}), idemtest.WithCheck(func(end idemtest.End) error {
				if end.Unknown {
					return stores.WantRows(a.db, "charges", 0, 1)
				}
				return stores.WantRows(a.db, "charges", 1)
			}))
		})
	}
}
