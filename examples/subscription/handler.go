package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"unicode/utf8"

	"github.com/idem-go/idem"
)

func (s *service) postSubscription(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Email string `json:"email"`
		Card  string `json:"card"`
	}
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&body)
	o := order{
		Customer: r.Header.Get("X-Customer"), // replace this with your login
		Key:      r.Header.Get("Idempotency-Key"),
		Email:    body.Email,
		Card:     body.Card,
	}
	if err != nil || !isID(o.Customer) || !isID(o.Key) || o.Email == "" || o.Card == "" {
		http.Error(w, "send X-Customer, Idempotency-Key, email, and card", http.StatusBadRequest)
		return
	}

	id, err := s.subscribeOnce(r.Context(), o)
	var stored *idem.ReplayedError
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		if err := json.NewEncoder(w).Encode(map[string]string{"id": id}); err != nil {
			slog.Warn("failed to send the response", "error", err)
		}
	case errors.Is(err, errDeclined):
		http.Error(w, "the card was declined", http.StatusPaymentRequired)
	case errors.Is(err, errRejected):
		http.Error(w, "the card is not valid", http.StatusBadRequest)
	case errors.Is(err, idem.ErrMismatch):
		http.Error(w, "this key belongs to another order, which may have been paid", http.StatusUnprocessableEntity)
	case errors.As(err, &stored): // a failure that an operator recorded
		http.Error(w, "the order was canceled", http.StatusGone)
	default:
		slog.Warn("a subscription is pending", "error", err)
		w.Header().Set("Retry-After", "1")
		http.Error(w, "pending: retry with the same key", http.StatusServiceUnavailable)
	}
}

func isID(s string) bool { return s != "" && len(s) <= 255 && utf8.ValidString(s) }
