package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stripe/stripe-go/v85"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/bubbledb"
)

const orderID = "order-7"

func TestMain(m *testing.M) {
	testenv.UseMemory()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

// clockTransport sends the time with each request. It keeps no idle connections, which would stop a bubble's clock.
type clockTransport struct{}

func (clockTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(clockHeader, time.Now().Format(time.RFC3339))
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

func openShop(t *testing.T, db *sqlx.DB, mock *mockStripe, retries int64) *shop {
	t.Helper()
	backends := stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL:               &mock.url,
		HTTPClient:        &http.Client{Transport: clockTransport{}},
		MaxNetworkRetries: &retries,
		EnableTelemetry:   new(false),
		LeveledLogger:     &stripe.LeveledLogger{Level: stripe.LevelNull},
	})
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	s, err := newShop(db, store, stripeCharger{client: stripe.NewClient(dummyKey, stripe.WithBackends(backends))}.charge)
	testenv.Must(t, err)
	return s
}

type fixture struct {
	t      *testing.T
	shop   *shop
	stripe *mockStripe
}

// withShop runs test on a simulated clock, with an unpaid order for 900 cents.
func withShop(t *testing.T, test func(*fixture)) {
	t.Helper()
	mock := newMockStripe(t)
	synctest.Test(t, func(t *testing.T) {
		db := sqlx.NewDb(bubbledb.New(t), "sqlite")
		db.MustExec(schema)
		db.MustExec("INSERT INTO orders (id, cents) VALUES (?, 900)", orderID)
		test(&fixture{t: t, shop: openShop(t, db, mock, stripe.DefaultMaxNetworkRetries), stripe: mock})
	})
}

func (f *fixture) order() Order {
	f.t.Helper()
	order, err := f.shop.load(f.t.Context(), orderID)
	testenv.Must(f.t, err)
	return order
}

// click pays on a page that shows the order's current version.
func (f *fixture) click(card string) {
	f.t.Helper()
	_, err := f.shop.pay(f.t.Context(), orderID, f.order().Version, card)
	f.wantNoSecret(err)
}

func (f *fixture) clickWithFault(card string, fault fault) {
	f.t.Helper()
	f.stripe.update(func() { f.stripe.fault = fault })
	f.click(card)
	f.stripe.update(func() { f.stripe.fault = noFault })
}

func (f *fixture) runJobAfter(pause time.Duration) {
	f.t.Helper()
	time.Sleep(pause)
	f.wantNoSecret(f.shop.finishPending(f.t.Context()))
}

func (f *fixture) wantNoSecret(err error) {
	f.t.Helper()
	if err != nil && strings.Contains(err.Error(), secretSuffix) {
		f.t.Errorf("an error contains the client secret: %v", err)
	}
}

// want checks the order's status, and the charges that Stripe made.
func (f *fixture) want(status string, charges ...string) {
	f.t.Helper()
	order := f.order()
	var got []string
	for _, intent := range f.stripe.payments(isCharge) {
		got = append(got, fmt.Sprint(intent.Amount, " on ", intent.Card))
		if order.Status == "paid" && order.Charge != intent.ID {
			f.t.Errorf("the order's charge is %q, want %q", order.Charge, intent.ID)
		}
	}
	if order.Status != status || !slices.Equal(got, charges) {
		f.t.Errorf("the order is %s with the charges %q, want %s with %q", order.Status, got, status, charges)
	}
}

func isCharge(intent *mockIntent) bool { return intent.Status == "succeeded" }
