package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

// A third of the cards are declined, and for another third, the provider's first reply is lost.
func TestConcurrentOrdersHaveOneSubscriptionAndOneReceiptForEachCharge(t *testing.T) {
	t.Parallel()
	const orders, paid = 24, 16
	db := crowd.Postgres(t, schema)
	var charged sync.Map
	var charges, receipts atomic.Int64
	s := must(newService(must(idemsql.Open(t.Context(), db)), providers{
		find: find,
		charge: func(_ context.Context, key, card string, _ int64) (string, error) {
			if card == "declined" {
				return "", errDeclined
			}
			if _, isRepeated := charged.LoadOrStore(key, true); !isRepeated {
				charges.Add(1)
				if card == "unanswered" {
					return "", errOutage
				}
			}
			return key, nil
		},
		mail: func(context.Context, string, string) error {
			receipts.Add(1)
			return nil
		},
	}))

	statuses := crowd.Send(t, http.HandlerFunc(s.postSubscription), orders, func(i int) *http.Request {
		body := fmt.Sprintf(`{"email":%q,"card":%q}`, address, []string{"visa", "unanswered", "declined"}[i%3])
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/subscriptions", strings.NewReader(body))
		r.Header.Set("X-Customer", fmt.Sprint("customer-", i%4))
		r.Header.Set("Idempotency-Key", fmt.Sprint("key-", i/4))
		return r
	})
	testenv.Must(t, s.jobs.Drain(t.Context()))

	if crowd.Count(statuses, http.StatusCreated) != paid || crowd.Count(statuses, http.StatusPaymentRequired) != orders-paid {
		t.Errorf("got the statuses %v, want 201 %d times, and otherwise 402", statuses, paid)
	}
	if charges.Load() != paid || receipts.Load() != paid {
		t.Errorf("got %d charges and %d receipts, want %d of each", charges.Load(), receipts.Load(), paid)
	}
	crowd.WantNumber(t, db, "SELECT count(*) FROM subscriptions", paid)
}
