package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stripe/stripe-go/v87"

	"github.com/idem-go/idem"
)

// find is a findFunc. Unless the payment is waiting, it searches for the metadata that charge sent. It
// declines a payment that it can't find, instead of having it sent a day after the customer left.
func (s stripeCharger) find(ctx context.Context, key string, cents int64) (string, bool, error) {
	if waiting := idem.WaitingFor(ctx); waiting != "" {
		id, err := s.followUp(ctx, waiting)
		return id, true, err // with false, idem would believe a decline only after SearchLag
	}

	for {
		id, err := s.findPayment(ctx, key, cents)
		var refusal *stripe.Error
		if !errors.As(err, &refusal) || refusal.HTTPStatusCode != http.StatusTooManyRequests {
			return id, err == nil, err
		}

		// A backlog exceeds Stripe's limit of 20 searches a second, and giving up would postpone
		// this order by an hour.
		select {
		case <-ctx.Done():
			return "", false, err
		case <-time.After(time.Second):
		}
	}
}

func (s stripeCharger) findPayment(ctx context.Context, key string, cents int64) (string, error) {
	params := &stripe.PaymentIntentSearchParams{}
	params.Query = fmt.Sprintf("metadata['idempotency_key']:'%s'", key)

	// A key can have several payments if someone recorded "not run" after Stripe forgot it.
	var conflict error
	for intent, err := range s.client.V1PaymentIntents.Search(ctx, params).All(ctx) {
		if err != nil {
			return "", err
		}
		if intent.Amount != cents {
			conflict = fmt.Errorf("payment %s is for %d cents instead of %d; %w", intent.ID, intent.Amount, cents, errOtherAmount)
			continue
		}
		// A search result's status can be out of date, and a failed payment can still be paid until
		// it's canceled.
		id, err := s.followUp(ctx, intent.ID)
		if err == nil {
			return id, nil
		}
		if !errors.As(err, new(*DeclinedError)) {
			return "", err
		}
	}
	if conflict != nil { // if your charge function changes the amount, that payment is this order's, so a decline isn't safe
		return "", conflict
	}
	return "", &DeclinedError{Code: "not_charged"}
}
