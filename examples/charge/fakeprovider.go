package main

import (
	"context"
	"errors"
	"log"
	"sync"
)

// sampleOrders has an order for each of the fake provider's responses.
const sampleOrders = `INSERT INTO orders (id, customer, cents)
	VALUES ('order-7', 'ann', 500), ('order-8', 'ann', 5000), ('order-9', 'ann', 900) ON CONFLICT DO NOTHING;`

var chargedKeys sync.Map

// fakeProvider stands in for your provider's client. Yours must send key as the idempotency key, return
// ErrDeclined for a decline, and return another error while a payment is still processing.
func fakeProvider(_ context.Context, key string, order Order) (Receipt, error) {
	if order.ID == "order-8" {
		return Receipt{}, ErrDeclined
	}
	if _, isRepeated := chargedKeys.LoadOrStore(key, true); !isRepeated {
		log.Printf("the provider charges %d cents for %s", order.Cents, order.ID)
		if order.ID == "order-9" {
			return Receipt{}, errors.New("the provider did not respond")
		}
	}
	return Receipt{ID: "ch_" + key[:8]}, nil
}
