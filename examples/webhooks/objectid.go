package main

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/idem-go/idem"
)

type payment struct {
	ID, Status, Order string
	Cents             int64
}

// receiveID fetches the payment that a request names, and books each of its states once.
func receiveID(
	deliveries *idem.Operation, fetch func(ctx context.Context, id string) (payment, error),
) http.Handler {
	update := func(ctx context.Context, id string) error {
		p, err := fetch(ctx, id)
		if err != nil {
			return err
		}
		return idem.Do(ctx, idem.JoinKey(p.ID, p.Status), func(ctx context.Context) error {
			return book(ctx, event{Type: p.Status, Order: p.Order, Cents: p.Cents})
		}, idem.On(deliveries), idem.WithRetention(idem.RetainForever))
	}

	return http.TimeoutHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		if err := update(r.Context(), r.PostFormValue("id")); err != nil {
			slog.Warn("the sender must repeat a webhook", "error", err)
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusOK)
	}), timeout, "")
}
