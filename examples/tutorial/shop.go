package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

const schema = `CREATE TABLE IF NOT EXISTS payments (
	id TEXT PRIMARY KEY, customer TEXT NOT NULL, cents BIGINT NOT NULL)`

type payment struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

// publisher sends an event. It returns nil only after the broker confirms it.
type publisher func(ctx context.Context, eventID string, p payment) error

type shop struct {
	payments *idem.Operation
	events   *idem.Operation
	announce func(context.Context, payment) error
	handler  http.Handler
}

func newShop(store driver.Driver, publish publisher) (*shop, error) {
	payments, err := idem.New("payments", store, idem.ExactlyOnce,
		idem.WithRetention(7*24*time.Hour)) // longer than anyone retries
	if err != nil {
		return nil, err
	}
	events, err := idem.New("events", store, idem.AtLeastOnce)
	if err != nil {
		return nil, err
	}

	paymentID := idem.KeyOf(func(p payment) string { return p.ID })
	send := func(ctx context.Context, p payment) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		attempt, _ := idem.FromContext(ctx)
		return publish(ctx, attempt.StepKey("event"), p)
	}
	// The keys are unique, because no two customers have a payment with the same ID.
	announce, err := idem.Later(events, "announce", paymentID, send, idem.WithInputFingerprint(), idem.WithUniqueKeys())
	if err != nil {
		return nil, err
	}

	protect, err := idemhttp.New(payments, idemhttp.WithPrincipal(customerOf))
	if err != nil {
		return nil, err
	}
	s := &shop{payments: payments, events: events, announce: announce}
	mux := http.NewServeMux()
	mux.Handle("POST /payments", protect(idemhttp.HandlerFunc(s.pay)))
	s.handler = http.TimeoutHandler(mux, 10*time.Second, "try again with the same key")
	return s, nil
}

// customerOf trusts a header that your login proxy sets. A request without it gets 403.
func customerOf(r *http.Request) (string, error) {
	return r.Header.Get("X-Customer"), nil
}

// pay records a payment. idem commits its row, event, and response together.
func (s *shop) pay(w http.ResponseWriter, r *http.Request) error {
	p, ok := readPayment(r)
	if !ok {
		http.Error(w, "cents must be a positive number", http.StatusBadRequest)
		return nil
	}
	customer, err := customerOf(r)
	if err != nil {
		return err
	}

	ctx := r.Context()
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return errors.New("pay needs an ExactlyOnce operation")
	}
	const insert = "INSERT INTO payments (id, customer, cents) VALUES ($1, $2, $3)"
	_, err = tx.ExecContext(ctx, insert, p.ID, customer, p.Cents)
	if err != nil {
		return err
	}
	if err := s.announce(ctx, p); err != nil {
		return err
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	return json.NewEncoder(w).Encode(p)
}

// readPayment returns the request's payment with a new ID, and reports whether it's valid.
func readPayment(r *http.Request) (payment, bool) {
	var p payment
	err := json.NewDecoder(r.Body).Decode(&p)
	p.ID = rand.Text()
	return p, err == nil && p.Cents > 0
}
