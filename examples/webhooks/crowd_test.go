package main

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

// Event i pays 2 to the power of i for one of three orders, so the total shows which events were
// recorded.
func TestConcurrentEventsOfTheSameOrdersAreEachRecordedOnce(t *testing.T) {
	t.Parallel()
	const events = 24
	one := func(i int) string {
		return fmt.Sprintf(`{"id":"event-%d","type":"paid","order":"%d","cents":%d}`, i, i%3, 1<<i)
	}
	overlapping := func(i int) string { return "[" + one((i+1)%events) + "," + one(i) + "]" }

	for _, recipe := range []string{"handler", "inbox", "array"} {
		t.Run(recipe, func(t *testing.T) {
			t.Parallel()
			db := crowd.Postgres(t, schema)
			store := must(idemsql.Open(t.Context(), db))
			deliveries := must(newDeliveries(store))
			in := must(newInbox(store, deliveries, func(context.Context, string, string) error { return nil }))

			handler, body := must(receive(deliveries, book)), one
			switch recipe {
			case "inbox":
				handler = must(receive(deliveries, in.accept))
			case "array":
				handler, body = must(receiveArray(deliveries)), overlapping
			}
			statuses := crowd.Send(t, handler, events, func(i int) *http.Request { return delivery(body(i)) })
			testenv.Must(t, in.jobs.Drain(t.Context()))

			if crowd.Count(statuses, http.StatusNoContent) != events {
				t.Errorf("got the statuses %v, want only 204", statuses)
			}
			crowd.WantNumber(t, db, "SELECT sum(cents) FROM payments", 1<<events-1)
		})
	}
}

func TestConcurrentNoticesOfPaymentsWithRefundsAddUp(t *testing.T) {
	t.Parallel()
	const payments = 3
	db := crowd.Postgres(t, schema)
	handler := receiveID(must(newDeliveries(must(idemsql.Open(t.Context(), db)))), func(_ context.Context, id string) (payment, error) {
		refunds := []refund{{ID: id + "-refund", Cents: 30}, {ID: id + "-chargeback", Cents: 100, Reversed: true}}
		return payment{ID: id, Status: "paid", Order: "7", Cents: 900, Refunds: refunds}, nil
	})

	crowd.Send(t, handler, 4*payments, func(i int) *http.Request {
		r := delivery(fmt.Sprint("id=payment-", i%payments))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		return r
	})
	crowd.WantNumber(t, db, "SELECT sum(cents) FROM payments", payments*(900-30))
}
