package main

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// Run both statements once, in this order, before sendDue first runs. The second keeps a running
// shop from emailing everyone who ever paid. In a large table, add an index on (status,
// receipt_sent) for sendDue.
const (
	receiptSchema   = "ALTER TABLE orders ADD COLUMN receipt_sent BOOLEAN NOT NULL DEFAULT FALSE"
	skipOldReceipts = "UPDATE orders SET receipt_sent = TRUE WHERE status = 'paid'"
)

// emailFunc sends an order's receipt. After a crash or an error, it's called again with the same
// key, so pass that to your email service if it accepts one. Every error is retried, so log an
// address that can never work, and return nil.
type emailFunc func(ctx context.Context, key string, order Order) error

// receipts emails a receipt for each paid order. It works from the orders' rows, so it doesn't
// matter whether a click, a webhook, or a background job finished the payment, or whether the
// process crashed right afterward.
type receipts struct {
	shop   *shop
	email  emailFunc
	emails *idem.Operation
}

func newReceipts(s *shop, store driver.Driver, email emailFunc) (*receipts, error) {
	// This isn't the shop's operation, whose rerun window would stop an email after a day of
	// failures.
	emails, err := idem.New("receipts", store, idem.AtLeastOnce, idem.WithRetention(30*24*time.Hour))
	return &receipts{shop: s, email: email, emails: emails}, err
}

// sendDue emails the paid orders that have no receipt yet. Run it about once a minute, on any
// number of replicas.
func (r *receipts) sendDue(ctx context.Context) error {
	return r.shop.forEachOrder(ctx, "SELECT id FROM orders WHERE status = 'paid' AND receipt_sent = FALSE", func(id string) error {
		// The key keeps two replicas from sending the same receipt.
		err := idem.Do(ctx, id, func(ctx context.Context) error { return idem.Transient(r.send(ctx, id)) }, idem.On(r.emails))
		if err != nil {
			return err
		}
		_, err = r.shop.exec(ctx, "UPDATE orders SET receipt_sent = TRUE WHERE id = ?", id)
		return err
	})
}

func (r *receipts) send(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	order, err := r.shop.load(ctx, id)
	if err != nil {
		return err
	}
	attempt, _ := idem.FromContext(ctx)
	return r.email(ctx, attempt.StepKey("receipt"), order)
}
