// Package stripepay connects idem.StepWithLookup to Stripe's PaymentIntents, for the checkout and debits examples.
//
// It's example code that can change in any release, so copy this folder into your module instead of importing it. It
// was tested only against the mock in stripemock, so try it in a Stripe sandbox before you take payments.
//
// Stripe rejects a retry whose parameters changed. Change them, or move to a new major version of stripe-go, only
// while no payment is pending.
package stripepay

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/stripe/stripe-go/v87"
)

// KeyField is the metadata field by which lookups and webhooks recognize a request.
const KeyField = "idempotency_key"

// Client takes one kind of payment.
type Client struct {
	Stripe      *stripe.Client
	Currency    string
	MethodTypes []string // such as "card" and "sepa_debit"

	// ChallengeTimeout is how long a customer has for 3-D Secure.
	ChallengeTimeout time.Duration

	// Declined returns the error that you registered for a payment that will never succeed. code is Stripe's
	// reason, or [Stopped].
	Declined func(code string) error
}

// Payment is what Stripe receives, so it must be the same in every run.
type Payment struct {
	Customer string // empty for a guest, whose PaymentMethod works only once
	Method   string // a PaymentMethod's ID
	Cents    int64
	Metadata map[string]string
}

// Send creates and confirms a payment, and returns its ID once it succeeded. Until the payment ends, the error is an
// *idem.Waiting.
func (c Client) Send(ctx context.Context, key string, p Payment) (id string, _ error) {
	// Stripe never replays its refusal of such a request. No run sends one, so nothing was charged.
	if p.Method == "" || p.Cents <= 0 {
		return "", c.Declined("missing_card_or_amount")
	}

	params := &stripe.PaymentIntentCreateParams{
		Amount:                    new(p.Cents),
		Currency:                  new(c.Currency),
		PaymentMethod:             new(p.Method),
		AllowedPaymentMethodTypes: stripe.StringSlice(c.MethodTypes),
		Confirm:                   new(true),
		UseStripeSDK:              new(true),
		Metadata:                  map[string]string{KeyField: key},
	}
	if p.Customer != "" {
		params.Customer = new(p.Customer)
	}
	maps.Copy(params.Metadata, p.Metadata)
	params.SetIdempotencyKey(key)
	intent, err := c.Stripe.V1PaymentIntents.Create(ctx, params)

	if refusal, ok := errors.AsType[*stripe.Error](err); ok && provesNoCharge(refusal) {
		return "", c.Declined(cmp.Or(string(refusal.DeclineCode), string(refusal.Code), string(refusal.Type)))
	}
	if err != nil {
		return "", WithoutClientSecret(err)
	}
	return c.resultOf(intent)
}

// ClientSecret returns the payment's secret if its customer has to act, as for 3-D Secure, and otherwise "". Have
// their browser pass it to stripe.handleNextAction.
func (c Client) ClientSecret(ctx context.Context, id string) (string, error) {
	intent, err := c.Stripe.V1PaymentIntents.Retrieve(ctx, id, nil)
	if err != nil || intent.Status != stripe.PaymentIntentStatusRequiresAction {
		return "", WithoutClientSecret(err)
	}
	return intent.ClientSecret, nil
}

// Stop asks Stripe to cancel a payment for its customer. It also returns nil if the payment already ended or reached
// the bank, so only [Client.Find] can tell the result.
func (c Client) Stop(ctx context.Context, id string) error {
	_, err := c.cancel(ctx, id, stripe.PaymentIntentCancellationReasonRequestedByCustomer)
	if refusal, ok := errors.AsType[*stripe.Error](err); ok && refusal.Code == stripe.ErrorCodePaymentIntentUnexpectedState {
		return nil
	}
	return err
}

func (c Client) cancel(ctx context.Context, id string, reason stripe.PaymentIntentCancellationReason) (*stripe.PaymentIntent, error) {
	intent, err := c.Stripe.V1PaymentIntents.Cancel(ctx, id, &stripe.PaymentIntentCancelParams{CancellationReason: new(string(reason))})
	return intent, WithoutClientSecret(err)
}

// provesNoCharge reports whether Stripe's refusal to create a payment applies to every request with the same key.
func provesNoCharge(refusal *stripe.Error) bool {
	if refusal.Type == stripe.ErrorTypeCard {
		return true
	}
	refused := refusal.HTTPStatusCode == http.StatusBadRequest || refusal.HTTPStatusCode == http.StatusPaymentRequired
	if !refused || refusal.Type != stripe.ErrorTypeInvalidRequest {
		return false
	}
	// No retry of such an amount can succeed either. The exception is a total right at Stripe's minimum in a currency
	// that it converts, because the exchange rate can change between retries, so keep such totals well above the minimum.
	if refusal.Code == stripe.ErrorCodeAmountTooSmall || refusal.Code == stripe.ErrorCodeAmountTooLarge {
		return true
	}

	// Stripe sends some 400s before it looks at the key, so they can follow a charge. A replayed refusal is the key's
	// only result, as when the PaymentMethod was already used.
	return IsReplay(refusal.LastResponse)
}

// IsReplay reports whether Stripe repeated its first response to an idempotency key.
func IsReplay(response *stripe.APIResponse) bool {
	return response.Header.Get("Idempotent-Replayed") == "true"
}

// WithoutClientSecret removes the PaymentIntent from Stripe's error, whose message would otherwise put its secret in
// your logs.
func WithoutClientSecret(err error) error {
	if refusal, ok := errors.AsType[*stripe.Error](err); ok {
		refusal.PaymentIntent = nil
	}
	return err
}
