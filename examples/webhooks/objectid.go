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
	Refunds           []refund // including chargebacks
}

type refund struct {
	ID       string // unique across all payments
	Cents    int64  // positive
	Reversed bool   // the money came back to you
}

// receiveID fetches the payment that a request names, and records each state and refund once.
// It needs no signature, because the data comes from the sender's API, but fetch must escape the ID
// when it builds the URL.
//
// Have fetch return every chargeback and every refund that is processing, refunded, or failed, and
// set Reversed for a failed refund or a reversed chargeback. Check that your sender works like Mollie
// in two ways:
//
//   - Refund IDs must be unique across all payments, or a second payment's refund 1 is dropped as a
//     duplicate. In a new service, you can pass idem.JoinKey(p.ID, r.ID) instead of r.ID, but in a
//     running one, that would record earlier refunds again.
//   - The status must stay "paid" after a refund. If a payment is already "refunded" when it's
//     fetched, only its refund is recorded, so have fetch report such a payment as "paid".
//
// Its keys ignore the path and principal. If you have several webhooks, add the hook to the key
// with idem.JoinKey before you go live, or an event can be dropped as another hook's duplicate.
func receiveID(
	deliveries *idem.Operation, fetch func(ctx context.Context, id string) (payment, error),
) http.Handler {
	record := func(ctx context.Context, id, state string, e event) error {
		return idem.Do(ctx, idem.JoinKey(id, state), func(ctx context.Context) error {
			return book(ctx, e)
		}, idem.On(deliveries), idem.WithRetention(idem.RetainForever))
	}
	update := func(ctx context.Context, id string) error {
		p, err := fetch(ctx, id)
		if err != nil {
			return err
		}
		err = record(ctx, p.ID, p.Status, event{Type: p.Status, Order: p.Order, Cents: p.Cents})
		if err != nil {
			return err
		}

		entry := func(cents int64) event { return event{Type: "paid", Order: p.Order, Cents: cents} }
		for _, r := range p.Refunds {
			err := record(ctx, r.ID, "refunded", entry(-r.Cents))
			if err == nil && r.Reversed {
				err = record(ctx, r.ID, "reversed", entry(r.Cents))
			}
			if err != nil {
				return err
			}
		}
		return nil
	}

	return http.TimeoutHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		if err := update(r.Context(), r.PostFormValue("id")); err != nil {
			slog.Warn("webhook failed; the sender must retry it", "error", err)
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusOK)
	}), timeout, "")
}
