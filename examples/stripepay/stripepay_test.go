package stripepay_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stripe/stripe-go/v87"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/stripepay"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
)

const key = "key-1"

var payment = stripepay.Payment{Customer: "cus_ann", Method: stripemock.ChallengedCard, Cents: 900}

type declinedError string

func (e declinedError) Error() string { return "declined: " + string(e) }

// withOldPayment runs test once a challenged payment is old enough to be abandoned, and to appear in a search.
func withOldPayment(t *testing.T, test func(*testing.T, stripepay.Client, *stripemock.Stripe)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mock := stripemock.New()
		c := stripepay.Client{
			Stripe: stripemock.NewClient(mock, 0), Currency: "eur", MethodTypes: []string{"card"}, ChallengeTimeout: 15 * time.Minute,
			Declined: func(code string) error { return declinedError(code) },
		}
		if _, err := c.Send(t.Context(), key, payment); !errors.As(err, new(*idem.Waiting)) {
			t.Fatalf("got %v, want a waiting payment", err)
		}
		time.Sleep(time.Hour)
		test(t, c, mock)
	})
}

func find(ctx context.Context, c stripepay.Client) string {
	id, found, err := c.Find(ctx, key, payment)
	if waiting, ok := errors.AsType[*idem.Waiting](err); ok && found {
		return "waiting for " + waiting.ID
	}
	switch {
	case errors.Is(err, stripepay.ErrOtherRequest) && !found:
		return "conflict"
	case err != nil:
		return err.Error()
	case !found:
		return "not found"
	}
	return "paid by " + id
}

func TestOnlyAFailedOrAbandonedPaymentIsCanceled(t *testing.T) {
	t.Parallel()
	const paid, waits, canceled = "paid by pi_1", "waiting for pi_1", "declined: canceled"
	for _, c := range []struct {
		status stripe.PaymentIntentStatus
		action stripe.PaymentIntentNextActionType
		want   string
	}{
		{stripe.PaymentIntentStatusSucceeded, "", paid},
		{stripe.PaymentIntentStatusCanceled, "", "declined: " + stripepay.Stopped},
		{stripe.PaymentIntentStatusProcessing, "", waits},
		{stripe.PaymentIntentStatusRequiresCapture, "", waits},
		{stripe.PaymentIntentStatusRequiresConfirmation, "", canceled},
		{stripe.PaymentIntentStatusRequiresPaymentMethod, "", canceled},
		{"requires_something_new", "", waits},
		{stripe.PaymentIntentStatusRequiresAction, "", canceled},
		{stripe.PaymentIntentStatusRequiresAction, stripe.PaymentIntentNextActionTypeUseStripeSDK, canceled},
		{stripe.PaymentIntentStatusRequiresAction, stripe.PaymentIntentNextActionTypeRedirectToURL, canceled},
		{stripe.PaymentIntentStatusRequiresAction, stripe.PaymentIntentNextActionTypeVerifyWithMicrodeposits, waits},
		{stripe.PaymentIntentStatusRequiresAction, stripe.PaymentIntentNextActionTypeOXXODisplayDetails, waits},
		{stripe.PaymentIntentStatusRequiresAction, stripe.PaymentIntentNextActionTypeAlipayHandleRedirect, waits},
		{stripe.PaymentIntentStatusRequiresAction, "something_new", waits},
	} {
		withOldPayment(t, func(t *testing.T, client stripepay.Client, mock *stripemock.Stripe) {
			t.Helper()
			intent := mock.Intents[0]
			intent.Status, intent.NextAction = string(c.status), nil
			if c.action != "" {
				intent.NextAction = map[string]string{"type": string(c.action)}
			}
			for range 2 { // the first lookup's result may be lost
				if got := find(t.Context(), client); got != c.want || (intent.Status == "canceled") != strings.HasPrefix(got, "declined") {
					t.Errorf("%s, %q: got %q for a payment that's now %s, want %q", c.status, c.action, got, intent.Status, c.want)
				}
			}
		})
	}
}

func TestOnlyAPersonStopsAPayment(t *testing.T) {
	t.Parallel()
	for reason, code := range map[stripe.PaymentIntentCancellationReason]string{
		stripe.PaymentIntentCancellationReasonAutomatic:           "canceled",
		stripe.PaymentIntentCancellationReasonExpired:             "canceled",
		stripe.PaymentIntentCancellationReasonDuplicate:           stripepay.Stopped,
		stripe.PaymentIntentCancellationReasonFraudulent:          stripepay.Stopped,
		stripe.PaymentIntentCancellationReasonRequestedByCustomer: stripepay.Stopped,
		"something_new": stripepay.Stopped,
	} {
		withOldPayment(t, func(t *testing.T, c stripepay.Client, mock *stripemock.Stripe) {
			t.Helper()
			mock.Intents[0].Status, mock.Intents[0].CancellationReason = "canceled", string(reason)
			if got := find(t.Context(), c); got != "declined: "+code {
				t.Errorf("%s: got %q, want a decline with the code %q", reason, got, code)
			}
		})
	}
}

func TestAnotherRequestsPaymentIsNeitherUsedNorCanceled(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*stripemock.Intent){
		"amount":      func(i *stripemock.Intent) { i.Amount = 50 },
		"currency":    func(i *stripemock.Intent) { i.Currency = "jpy" },
		"customer":    func(i *stripemock.Intent) { i.Customer = "cus_bob" },
		"no customer": func(i *stripemock.Intent) { i.Customer = "" },
	} {
		withOldPayment(t, func(t *testing.T, c stripepay.Client, mock *stripemock.Stripe) {
			t.Helper()
			change(mock.Intents[0])
			if got := find(t.Context(), c); got != "conflict" || mock.Intents[0].Status != "requires_action" {
				t.Errorf("%s: got %q for a payment that's now %s, want a conflict", name, got, mock.Intents[0].Status)
			}
		})
	}
}

func TestCanceledPaymentDoesNotHideALaterOneWithItsKey(t *testing.T) {
	t.Parallel()
	withOldPayment(t, func(t *testing.T, c stripepay.Client, mock *stripemock.Stripe) {
		t.Helper()
		later := *mock.Intents[0]
		later.ID, later.Status = "pi_2", "succeeded"
		mock.Intents = append(mock.Intents, &later)
		if got := find(t.Context(), c); got != "paid by pi_2" {
			t.Errorf("got %q, want the second payment", got)
		}
	})
}

func TestMissingPaymentIsLeftToTheCaller(t *testing.T) {
	t.Parallel()
	withOldPayment(t, func(t *testing.T, c stripepay.Client, mock *stripemock.Stripe) {
		t.Helper()
		mock.Intents = nil
		if got := find(t.Context(), c); got != "not found" {
			t.Errorf("got %q, want nothing found", got)
		}
	})
}

func TestRefusedCancellationKeepsTheClientSecretOutOfErrors(t *testing.T) {
	t.Parallel()
	withOldPayment(t, func(t *testing.T, c stripepay.Client, mock *stripemock.Stripe) {
		t.Helper()
		mock.BeforeCancel = func(intent *stripemock.Intent) { intent.Status = "succeeded" }
		if got := find(t.Context(), c); !strings.Contains(got, "payment_intent_unexpected_state") || strings.Contains(got, stripemock.SecretSuffix) {
			t.Errorf("got %q, want Stripe's refusal without the secret", got)
		}
	})
}

func TestSigningSecretMayEndInANewline(t *testing.T) {
	t.Parallel()
	var got stripepay.Event
	handler, err := stripepay.WebhookHandler(stripemock.WebhookSecret+"\n", func(_ context.Context, e stripepay.Event) error {
		got = e
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	event := stripemock.NewEvent("payment_intent.succeeded", "pi_1", stripemock.Intent{ID: "pi_1"})
	if status := event.Deliver(t.Context(), handler); status != http.StatusOK || got.ID != "pi_1" {
		t.Errorf("got a %d and the event %+v, want a 200 and pi_1", status, got)
	}
}
