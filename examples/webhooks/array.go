package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"github.com/idem-go/idem"
)

// receiveArray books each event of an array in a transaction of its own.
func receiveArray(deliveries *idem.Operation) http.Handler {
	id := idem.KeyOf(func(e event) string { return e.ID })
	bookAll := must(idem.WrapBatch(deliveries, "event", id,
		func(ctx context.Context, e event) (struct{}, error) { return struct{}{}, book(ctx, e) }))

	return http.TimeoutHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var events []event
		err := json.NewDecoder(r.Body).Decode(&events)
		if err == nil {
			_, failures := bookAll(r.Context(), events)
			err = errors.Join(failures...)
		}
		if err != nil {
			slog.Warn("the sender must repeat an array of events", "error", err)
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}), timeout, "")
}
