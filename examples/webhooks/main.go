// Command webhooks is the receiver of docs/how-to/receive-webhooks.md. It needs PostgreSQL, and the
// secret of the sender:
//
//	DATABASE_URL=postgres://localhost/shop WEBHOOK_SECRET=secret go run .
//
// Send this request twice. Both attempts receive a 204, but only one row is written:
//
//	body='{"id":"event-1","type":"paid","order":"7","cents":900}'
//	signature=$(printf %s "$body" | openssl dgst -sha256 -hmac "$WEBHOOK_SECRET" -r | cut -c-64)
//	curl -i localhost:8080/webhooks -H "X-Signature: $signature" -d "$body"
//
// Adapt event, book, verify, and the key to your sender. Make every write through tx, and move
// emails and API calls to inbox.go, because they aren't rolled back. With chi, gin, or echo, move
// http.TimeoutHandler around the outermost router. If you raise maxBody, you may need longer timeouts
// too. The first ignored event in each process logs a harmless "empty transaction" warning.
//
// A delivery that times out receives a 503, and one whose write fails receives a 500. Both are
// rolled back, so a redelivery runs the handler again, but if the sender gave up, ask it to resend
// the event. With idem.WithLoadShedding(time.Second), a delivery can wait about six seconds, and a
// larger burst loses events unless the sender retries.
//
// This file is the complete program. Each of the other files replaces part of it for a different
// kind of work or sender.
package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	schema  = "CREATE TABLE IF NOT EXISTS payments (order_id TEXT NOT NULL, cents BIGINT NOT NULL)"
	maxBody = 1 << 20
	timeout = 8 * time.Second // less than the sender waits
)

type event struct {
	ID    string `json:"id"`
	Type  string `json:"type"`
	Order string `json:"order"`
	Cents int64  `json:"cents"`
}

// book writes in the same transaction that stores the event's ID.
func book(ctx context.Context, e event) error {
	tx, ok := idemsql.Tx(ctx) // first, because idem reports a function that never asks for it
	if !ok {
		return errors.New("book needs an ExactlyOnce operation")
	}
	if e.Type != "paid" {
		return nil // an error would only make the sender repeat the event
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES ($1, $2)", e.Order, e.Cents)
	return err
}

func newDeliveries(store driver.Driver) (*idem.Operation, error) {
	return idem.New("deliveries", store, idem.ExactlyOnce,
		idem.WithRetention(31*24*time.Hour), // longer than the sender can redeliver
		idem.WithWait(5*time.Second))        // a simultaneous copy waits for the first
}

// receive commits one call of handle for each event.
func receive(deliveries *idem.Operation, handle func(context.Context, event) error) (http.Handler, error) {
	protect, err := idemhttp.New(deliveries,
		idemhttp.WithWebhook(idemhttp.KeyFromJSON("id")), idemhttp.WithMaxBody(maxBody))
	if err != nil {
		return nil, err
	}

	handler := idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		var e event
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
			return err
		}
		if err := handle(r.Context(), e); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	})
	return http.TimeoutHandler(protect(handler), timeout, ""), nil
}

// verify accepts only requests that are signed with the secret.
func verify(secret string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
		if tooLarge := new(http.MaxBytesError); errors.As(err, &tooLarge) {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}

		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write(body)
		signature, err := hex.DecodeString(r.Header.Get("X-Signature"))
		if secret == "" || err != nil || !hmac.Equal(signature, mac.Sum(nil)) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	secret := os.Getenv("WEBHOOK_SECRET")
	if secret == "" {
		return errors.New("set WEBHOOK_SECRET to the sender's signing secret")
	}
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return err
	}
	deliveries, err := newDeliveries(store)
	if err != nil {
		return err
	}
	if err := deliveries.Verify(ctx); err != nil {
		return err
	}
	handler, err := receive(deliveries, book)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	failed := make(chan error, 2)
	mux.Handle("POST /webhooks", verify(secret, handler))

	server := &http.Server{Addr: "localhost:8080", Handler: mux, ReadTimeout: 10 * time.Second}
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), deliveries.Drain(grace))
}
