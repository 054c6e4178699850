package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"sync"
)

// providerClient is what the shop needs from your provider's client.
type providerClient interface {
	// Charge sends key as the idempotency key, and stores it in the charge's metadata. It returns ErrDeclined
	// for a decline, and an *idem.Waiting while a payment is still processing.
	Charge(ctx context.Context, key string, order Order) (Receipt, error)
	// Find searches that metadata, and reports a charge as Charge does. It returns false and no error only
	// if a search succeeded and found nothing.
	Find(ctx context.Context, key string) (Receipt, bool, error)
}

type fakeProvider struct{ chargedKeys sync.Map }

func (p *fakeProvider) Charge(_ context.Context, key string, order Order) (Receipt, error) {
	if order.ID == "order-8" {
		return Receipt{}, ErrDeclined
	}
	if _, isRepeated := p.chargedKeys.LoadOrStore(key, true); !isRepeated {
		log.Printf("the provider charges %d cents for %s", order.Cents, order.ID)
		if order.ID == "order-9" {
			return Receipt{}, errors.New("the provider did not respond")
		}
	}
	return Receipt{ID: "ch_" + key[:8]}, nil
}

func (p *fakeProvider) Find(_ context.Context, key string) (Receipt, bool, error) {
	if _, found := p.chargedKeys.Load(key); !found {
		return Receipt{}, false, nil
	}
	return Receipt{ID: "ch_" + key[:8]}, true, nil
}

const schema = `CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, customer TEXT, cents INT, paid BOOL);`

// sampleOrders has an order for each of the fake provider's responses.
const sampleOrders = `INSERT INTO orders (id, customer, cents)
	VALUES ('order-7', 'ann', 500), ('order-8', 'ann', 5000), ('order-9', 'ann', 900) ON CONFLICT DO NOTHING;`

func addSampleOrders(db *sql.DB) {
	if _, err := db.ExecContext(context.Background(), schema+sampleOrders); err != nil {
		log.Fatal(err)
	}
}
