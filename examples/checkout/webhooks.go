package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// An event carries the key that the provider received, which is a hash, so this table leads back to
// the order. Adding the order's ID to the request instead would make the provider reject the
// retries of orders that are already pending.
const webhookSchema = `CREATE TABLE provider_requests (
	provider_key VARCHAR(64) PRIMARY KEY,
	purpose      VARCHAR(16) NOT NULL,
	idem_key     VARCHAR(96) NOT NULL,
	order_id     VARCHAR(64) NOT NULL,
	cents        BIGINT NOT NULL
)`

const eventRetention = 30 * 24 * time.Hour // for as long as Stripe can resend an event

var errConflict = errors.New("the provider's event contradicts the stored outcome")

// providerEvent reports that a charge or a refund ended. Don't create one for a failure that the
// customer can still recover from.
type providerEvent struct {
	ProviderKey string // the idempotency key that the provider received
	ProviderID  string // the provider's ID for the charge or refund
	Cents       int64
	Succeeded   bool
}

// key is the same for all events that report the same result, even if they have different IDs.
func (e providerEvent) key() string {
	return idem.JoinKey(e.ProviderID, strconv.FormatBool(e.Succeeded))
}

// finishRefundFunc finishes a refund if it's pending, and returns the provider's ID for it, or ""
// if it failed.
type finishRefundFunc func(ctx context.Context, key string) (providerID string, err error)

// webhooks applies a provider's events to payments and refunds. Run inbox.Resume in the background.
type webhooks struct {
	shop         *shop
	finishRefund finishRefundFunc
	inbox        *idem.Operation

	// accept stores an event as a job. Check the event's signature first, and acknowledge it only
	// if accept returns nil.
	accept func(context.Context, providerEvent) error
}

// newWebhooks makes the shop remember its requests, so call it at startup in every process that
// charges or refunds, even one that receives no webhooks. Pass a nil finishRefund if you don't use
// refunds.go.
func newWebhooks(s *shop, store driver.Driver, finishRefund finishRefundFunc) (*webhooks, error) {
	// The short lease makes a job that failed or crashed run again within seconds.
	inbox, err := idem.New("payment-events", store, idem.AtLeastOnce, idem.WithRetention(eventRetention), idem.WithLeaseTTL(10*time.Second))
	if err != nil {
		return nil, err
	}

	w := &webhooks{shop: s, finishRefund: finishRefund, inbox: inbox}
	s.beforeSend = w.remember
	w.accept, err = idem.Later(inbox, "apply", idem.KeyOf(providerEvent.key), w.apply,
		idem.WithUniqueKeys(), idem.WithoutFingerprint()) // events with different IDs can report one result
	return w, err
}

// remember saves a request before it's sent, because its event can arrive before its response.
func (w *webhooks) remember(ctx context.Context, providerKey string, request providerRequest) error {
	if _, err := w.findRequest(ctx, providerKey); !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	_, err := w.shop.exec(ctx, "INSERT INTO provider_requests (provider_key, purpose, idem_key, order_id, cents) VALUES (?, ?, ?, ?, ?)",
		providerKey, request.Purpose, request.Key, request.OrderID, request.Cents)
	return err
}

// apply is the job. It never writes to an order or a refund itself, so those rows always agree with
// idem's records.
func (w *webhooks) apply(ctx context.Context, e providerEvent) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	request, err := w.findRequest(ctx, e.ProviderKey)
	if errors.Is(err, sql.ErrNoRows) {
		return nil // the request came from another application, or from before the shop had webhooks
	} else if err != nil {
		return idem.Transient(err)
	}
	if e.Cents != request.Cents {
		return idem.Permanent(fmt.Errorf("order %s: %s %s is for %d cents instead of %d; check whether another application sends the same keys",
			request.OrderID, request.Purpose, e.ProviderID, e.Cents, request.Cents))
	}

	// Without this, finish would only repeat the request, and a provider that replays a 500 would
	// keep it pending until its search has caught up.
	if e.Succeeded {
		err = w.recordSuccess(ctx, request, e.ProviderID)
	} else {
		err = w.shop.payments.Wake(ctx, request.Purpose, request.Key) // or a long wait would last until the next lookup
	}
	if err != nil && !errors.Is(err, idem.ErrNoRecord) {
		return idem.Transient(err)
	}
	storedID, err := w.finish(ctx, request)
	if err != nil {
		return idem.Transient(err)
	}

	storedAsSuccess := storedID == e.ProviderID
	if storedAsSuccess != e.Succeeded {
		// The customer may have paid again since, so a person must decide. A permanent error makes
		// the job a dead letter.
		return idem.Permanent(fmt.Errorf("order %s: %s %s (succeeded: %t): %w; compare the order with the provider's records",
			request.OrderID, request.Purpose, e.ProviderID, e.Succeeded, errConflict))
	}
	return nil
}

// recordSuccess stores a success as the request's outcome, unless it already has one.
func (w *webhooks) recordSuccess(ctx context.Context, request providerRequest, providerID string) error {
	scope := idem.WithScope(request.Purpose)
	for {
		record, found, err := w.shop.payments.Inspect(ctx, request.Key, scope)
		if err != nil || !found || record.State == driver.StateCompleted {
			return err
		}
		err = w.shop.payments.Correct(ctx, request.Key, idem.Succeeded(providerID), scope, idem.IfUnchanged(record))
		if !errors.Is(err, idem.ErrInProgress) {
			return err
		}

		// The request is still running, or its process crashed and its lease is about to expire.
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Second):
		}
	}
}

// finish completes the request if it's pending. It returns the provider's ID from the order's or
// the refund's row, which is empty or different unless this request succeeded.
func (w *webhooks) finish(ctx context.Context, request providerRequest) (providerID string, _ error) {
	if request.Purpose == "refund" {
		if w.finishRefund == nil {
			return "", errors.New("received a refund's event without a function to finish it; pass refunds.finishByKey to newWebhooks")
		}
		return w.finishRefund(ctx, request.Key)
	}

	order, err := w.shop.load(ctx, request.OrderID)
	if err == nil && order.paymentKey() == request.Key { // otherwise, this payment already ended
		order, err = w.shop.finish(ctx, order.ID)
	}
	return order.Charge, err
}

func (w *webhooks) findRequest(ctx context.Context, providerKey string) (request providerRequest, err error) {
	const query = "SELECT purpose, idem_key, order_id, cents FROM provider_requests WHERE provider_key = ?"
	err = w.shop.db.GetContext(ctx, &request, w.shop.db.Rebind(query), providerKey)
	return request, err
}
