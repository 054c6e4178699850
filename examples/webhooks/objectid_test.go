package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

// notification returns the request with which the sender reports any change to the payment.
func notification() *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/webhooks", strings.NewReader("id=payment-1"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

// paidWith returns a fetch function for a payment of 900 cents that has the refunds.
func paidWith(refunds ...refund) func(context.Context, string) (payment, error) {
	return func(_ context.Context, id string) (payment, error) {
		return payment{ID: id, Status: "paid", Order: "7", Cents: 900, Refunds: refunds}, nil
	}
}

// checkAmounts compares the recorded amounts, in the order of their rows, with want.
func (s *shop) checkAmounts(ctx context.Context, want string) error {
	var got string
	if err := s.db.QueryRowContext(ctx, "SELECT coalesce(group_concat(cents, ' ' ORDER BY rowid), '') FROM payments").Scan(&got); err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("got the amounts %q, want %q", got, want)
	}
	return nil
}

func TestEachRefundAndChargebackIsRecordedOnce(t *testing.T) {
	t.Parallel()
	first := refund{ID: "refund-1", Cents: 100}
	second := refund{ID: "refund-2", Cents: 100}
	chargeback := refund{ID: "chargeback-1", Cents: 700}
	reversed := refund{ID: "chargeback-1", Cents: 700, Reversed: true}

	s := newShop(t)
	for _, state := range []struct {
		refunds []refund
		want    string
	}{
		{nil, "900"},
		{[]refund{first}, "900 -100"},
		{[]refund{second, first}, "900 -100 -100"},
		{[]refund{chargeback, second, first}, "900 -100 -100 -700"},
		{[]refund{reversed, second, first}, "900 -100 -100 -700 700"},
		{[]refund{chargeback, first}, "900 -100 -100 -700 700"}, // a slow request fetched an older state
	} {
		for range 2 {
			wantAnswer(t, send(receiveID(s.deliveries, paidWith(state.refunds...)), notification()), "200")
			testenv.Must(t, s.checkAmounts(t.Context(), state.want))
		}
	}
}

func TestRefundsThatArriveTogetherAreRecordedOnceAfterEveryFault(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault at each point")
	fetch := paidWith(refund{ID: "chargeback-1", Cents: 700, Reversed: true}, refund{ID: "refund-1", Cents: 100})

	var s *shop
	emptyStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		s = newShop(tb)
		return s.store
	})
	allAmounts := idemtest.WithCheck(func(idemtest.End) error { return s.checkAmounts(t.Context(), "900 -700 700 -100") })
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		return idemtest.HTTP(receiveID(must(newDeliveries(p.Store())), fetch), notification())
	}, emptyStore, allAmounts, idemtest.WithLateRetry(365*24*time.Hour)) // a late refund fetches the earlier ones too
}

func TestSendersThatDifferFromMollieLoseWhatThePageSays(t *testing.T) {
	t.Parallel()
	refunds := []refund{{ID: "1", Cents: 100}}
	for name, c := range map[string]struct {
		payments []payment
		want     string
	}{
		"refunds are numbered per payment": {
			payments: []payment{{ID: "a", Status: "paid", Cents: 900, Refunds: refunds}, {ID: "b", Status: "paid", Cents: 800, Refunds: refunds}},
			want:     "900 -100 800",
		},
		"the status changes after a refund": {
			payments: []payment{{ID: "a", Status: "refunded", Cents: 900, Refunds: refunds}},
			want:     "-100",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			for _, p := range c.payments {
				fetch := func(context.Context, string) (payment, error) { return p, nil }
				wantAnswer(t, send(receiveID(s.deliveries, fetch), notification()), "200")
			}
			testenv.Must(t, s.checkAmounts(t.Context(), c.want))
		})
	}
}
