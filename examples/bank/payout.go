package main

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/bank/db"
)

// payoutProvider deduplicates payments by key, and its search can be an hour behind.
var payoutProvider = idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}

// payout is a request to pay an account at another bank. It's stored until it finishes.
type payout struct {
	From  string
	Key   string // chosen by the client
	Order order
}

func payoutKey(p payout) (string, error) {
	if p.Key == "" {
		return "", errors.New("missing Idempotency-Key header")
	}
	return idem.JoinKey(p.From, p.Key), nil
}

// payOut reserves the money, pays through the provider, and records the transfer. If it runs again,
// it skips the steps that already finished.
func (b *bank) payOut(ctx context.Context, p payout) (db.Transfer, error) {
	_, err := idem.StepOn(ctx, b.ledger, "reserve", func(ctx context.Context) (int64, error) {
		return b.add(ctx, p.From, -p.Order.Cents)
	})
	if err != nil {
		return db.Transfer{}, err
	}

	send := func(ctx context.Context, key string) (struct{}, error) { return struct{}{}, b.pay(ctx, key, p.Order) }
	find := func(ctx context.Context, key string) (struct{}, bool, error) {
		found, err := b.find(ctx, key)
		return struct{}{}, found, err
	}
	_, err = idem.StepWithLookup(ctx, "pay", payoutProvider, send, find)
	if errors.Is(err, errDeclined) {
		if _, err := idem.StepOn(ctx, b.ledger, "release", func(ctx context.Context) (int64, error) {
			return b.add(ctx, p.From, p.Order.Cents)
		}); err != nil {
			return db.Transfer{}, err
		}
	}
	if err != nil {
		return db.Transfer{}, err
	}

	return idem.StepOn(ctx, b.ledger, "book", func(ctx context.Context) (db.Transfer, error) {
		return b.book(ctx, p.From, order{To: "provider", Cents: p.Order.Cents})
	})
}
