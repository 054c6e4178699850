package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"unicode/utf8"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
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
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		if err := json.NewEncoder(w).Encode(map[string]string{"id": id}); err != nil {
			slog.Warn("failed to send the response", "error", err)
		}
	case errors.As(err, new(*idem.ReplayedError)): // a stored failure
		http.Error(w, "the payment failed", http.StatusPaymentRequired)
	default:
		idemhttp.WriteError(w, r, err)
	}
}

func isID(s string) bool { return s != "" && len(s) <= 255 && utf8.ValidString(s) }
