package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	schema  = "CREATE TABLE IF NOT EXISTS inbox (id TEXT PRIMARY KEY, hook TEXT NOT NULL, body BYTEA NOT NULL)"
	maxBody = 25 << 20
)

type receiver struct {
	db      *sql.DB
	secrets map[string]string // by hook
	process func(ctx context.Context, key, hook string, body []byte) error

	deliveries, jobs *idem.Operation
	enqueue          func(ctx context.Context, rowID string) error
}

func (s *receiver) setUp(store driver.Driver) (http.Handler, error) {
	var err error
	s.deliveries, err = idem.New("deliveries", store, idem.ExactlyOnce,
		idem.WithRetention(31*24*time.Hour), idem.WithWait(5*time.Second))
	if err != nil {
		return nil, err
	}
	s.jobs, err = idem.New("inbox", store, idem.AtLeastOnce)
	if err != nil {
		return nil, err
	}
	rowID := idem.KeyOf(func(id string) string { return id })
	s.enqueue, err = idem.Later(s.jobs, "process", rowID, s.work, idem.WithUniqueKeys())
	if err != nil {
		return nil, err
	}

	protect, err := idemhttp.New(s.deliveries, idemhttp.WithWebhook(eventKey), idemhttp.WithMaxBody(maxBody),
		idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return hookOf(r), nil }))
	if err != nil {
		return nil, err
	}
	accept := http.TimeoutHandler(protect(idemhttp.HandlerFunc(s.accept)), 8*time.Second, "")
	mux := http.NewServeMux()
	mux.Handle("POST /webhooks", s.verify(answerPings(accept)))
	return mux, nil
}

func (s *receiver) verify(next http.Handler) http.Handler {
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

		secret := s.secrets[hookOf(r)]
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

func (s *receiver) accept(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	tx, ok := idemsql.Tx(r.Context())
	if !ok {
		return errors.New("accept needs an ExactlyOnce operation")
	}
	rowID := rand.Text()
	_, err = tx.ExecContext(r.Context(), "INSERT INTO inbox VALUES ($1, $2, $3)", rowID, hookOf(r), body)
	if err != nil {
		return err
	}
	if err := s.enqueue(r.Context(), rowID); err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return nil
}

func (s *receiver) work(ctx context.Context, rowID string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	var hook string
	var body []byte
	err := s.db.QueryRowContext(ctx, "SELECT hook, body FROM inbox WHERE id = $1", rowID).Scan(&hook, &body)
	if errors.Is(err, sql.ErrNoRows) {
		return nil // an earlier run has finished
	}
	if err != nil {
		return err
	}
	attempt, _ := idem.FromContext(ctx)
	if err := s.process(ctx, attempt.StepKey("process"), hook, body); err != nil {
		return err
	}
	_, err = s.db.ExecContext(ctx, "DELETE FROM inbox WHERE id = $1", rowID)
	return err
}

func answerPings(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Event") == "ping" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func eventKey(r *http.Request) (string, error) {
	var event struct {
		Type     string      `json:"type"`
		Order    string      `json:"order"`
		Revision json.Number `json:"revision"`
	}
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		return "", err
	}
	return idem.JoinKey(event.Type, event.Order, event.Revision.String()), nil
}

func hookOf(r *http.Request) string {
	return r.Header.Get("X-Hook")
}
