package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

func TestConcurrentPaymentsEachHaveOneRowAndOneEventOfTheirOwn(t *testing.T) {
	t.Parallel()
	const requests = 24
	db := crowd.Postgres(t, schema+"; CREATE TABLE events (id TEXT, payment TEXT REFERENCES payments, cents BIGINT)")
	store, err := idemsql.Open(t.Context(), db)
	must(t, err)
	s, err := newShop(store, func(ctx context.Context, eventID string, p payment) error {
		_, err := db.ExecContext(ctx, "INSERT INTO events VALUES ($1, $2, $3)", eventID, p.ID, p.Cents)
		return err
	})
	must(t, err)

	statuses := crowd.Send(t, s.handler, requests, func(i int) *http.Request {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/payments", strings.NewReader(fmt.Sprintf(`{"cents":%d}`, 1<<i)))
		r.Header.Set("X-Customer", fmt.Sprint("customer-", i%4))
		r.Header.Set("Idempotency-Key", fmt.Sprint("key-", i/4))
		return r
	})
	must(t, s.events.Drain(t.Context()))

	if crowd.Count(statuses, http.StatusCreated) != requests {
		t.Errorf("got the statuses %v, want only 201", statuses)
	}
	crowd.WantNumber(t, db, "SELECT sum(cents) FROM payments", 1<<requests-1)
	crowd.WantNumber(t, db, "SELECT sum(cents) FROM events", 1<<requests-1)
	crowd.WantNumber(t, db, "SELECT count(DISTINCT id) FROM events", requests)
}
