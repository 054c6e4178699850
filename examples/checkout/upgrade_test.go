package main

import (
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
)

// Shops have pending orders that sent this request. Stripe would charge a retry with another key
// again, and reject one with other parameters.
func TestChargeRequestNeverChanges(t *testing.T) {
	t.Parallel()
	const (
		key  = "9530b727-1ac4-8374-8a41-eb1211e69df5"
		form = "allowed_payment_method_types%5B0%5D=card&amount=900&confirm=true&currency=usd&metadata%5Bidempotency_key%5D=" + key +
			"&payment_method=good&use_stripe_sdk=true"
	)
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.GoodCard)
		if len(f.stripe.Keys) != 1 {
			f.t.Errorf("Stripe received %d keys, want 1", len(f.stripe.Keys))
		}
		for gotKey, saved := range f.stripe.Keys {
			if gotKey != key || saved.Form.Encode() != form {
				f.t.Errorf("Stripe received %s with the key %s, want %s with %s", saved.Form.Encode(), gotKey, form, key)
			}
		}
	})
}

// Before v87, stripe-go sent payment_method_types, so Stripe rejects such an order's retries.
func TestOrderThatAnOlderStripeGoLeftPendingIsPaidOnceByTheLookup(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		_, _ = f.shopWithoutOtherParts().pay(f.t.Context(), orderID, 1, stripemock.ChargedThen500)
		for _, saved := range f.stripe.Keys {
			saved.Form.Del("allowed_payment_method_types[0]")
			saved.Form.Set("payment_method_types[0]", "card")
		}
		f.click(stripemock.GoodCard)
		f.runJobAfter(time.Minute)
		f.want("pending", "900 on charged-then-500")

		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on charged-then-500")
	})
}

func TestWebhookFindsAnOrderFromBeforeTheUpgradeOnceItIsRetried(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		_, _ = f.shopWithoutOtherParts().pay(f.t.Context(), orderID, 1, stripemock.ChargedThen500)
		f.runJobAfter(time.Minute)
		f.want("pending", "900 on charged-then-500")
		f.deliver(f.stripe.TakeEvents()...)
		f.want("paid", "900 on charged-then-500")
	})
}

func TestLookupFinishesAnOrderWhoseEventCameBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		_, _ = f.shopWithoutOtherParts().pay(f.t.Context(), orderID, 1, stripemock.ChargedThen500)
		f.deliver(f.stripe.TakeEvents()...)
		f.runJobAfter(3 * 24 * time.Hour)
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on charged-then-500")
	})
}

func TestOutcomeOfAnOrderThatAWebhookMarkedAsPaidIsSettledByTheLookup(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		old := f.shopWithoutOtherParts()
		_, _ = old.pay(f.t.Context(), orderID, 1, stripemock.ChargedThen500)
		time.Sleep(rerunWindow + time.Minute)
		_ = old.finishPending(f.t.Context())
		f.shop.db.MustExec("UPDATE orders SET status = 'paid', charge = 'pi_1', version = version + 1")

		f.runJobAfter(3 * 24 * time.Hour)
		f.runJobAfter(lookupInterval)
		f.wantNothingUnknown()
		f.click(stripemock.GoodCard)
		f.want("paid", "900 on charged-then-500")
	})
}

func TestOrderThatAWebhookDeclinedIsPaidOnceAfterTheLookupCancelsItsPayment(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		_, _ = f.shopWithoutOtherParts().pay(f.t.Context(), orderID, 1, stripemock.ChallengedCard)
		f.stripe.MoveOn(stripemock.ChallengedCard, "requires_payment_method")
		f.shop.db.MustExec("UPDATE orders SET status = 'declined', version = version + 1")

		f.runJobAfter(3 * 24 * time.Hour)
		f.click(stripemock.GoodCard)
		f.stripe.MoveOn(stripemock.ChallengedCard, "succeeded") // in a tab that still has the client secret
		f.deliver(f.stripe.TakeEvents()...)
		f.want("paid", "900 on good")
	})
}

// With its old version, the order's next click would reuse the key, and find the refunded
// payment.
func TestOrderThatAWebhookDeclinedIsChargedAgainAfterItsPaymentIsRefunded(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		_, _ = f.shopWithoutOtherParts().pay(f.t.Context(), orderID, 1, stripemock.ChallengedCard)
		f.shop.db.MustExec("UPDATE orders SET status = 'declined'")
		f.stripe.MoveOn(stripemock.ChallengedCard, "succeeded")

		time.Sleep(time.Hour)
		f.shop.db.MustExec("UPDATE orders SET version = version + 1 WHERE status = 'declined'")
		f.stripe.Refunds = []*stripemock.Refund{{ID: "re_1", Amount: 900, Payment: "pi_1", Status: "succeeded"}}
		f.click(stripemock.GoodCard)
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		if order := f.order(); order.Status != "paid" || order.Charge != "pi_2" {
			f.t.Errorf("the order is %+v, want it paid by a new charge", order)
		}
	})
}

func TestMigrationSkipsOnlyTheReceiptsOfOrdersThatWereAlreadyPaid(t *testing.T) {
	t.Parallel()
	db, emails := sqlx.NewDb(bubbledb.New(t), "sqlite"), &mailbox{}
	db.MustExec(schema)
	db.MustExec("INSERT INTO orders (id, cents, status) VALUES ('old', 900, 'paid'), ('new', 900, 'unpaid')")
	for _, statement := range migrations[1:] {
		db.MustExec(statement)
	}

	s := openService(t, db, stripemock.New(), emails)
	testenv.Must(t, testenv.ErrorOf(s.shop.pay(t.Context(), "new", 1, stripemock.GoodCard)))
	testenv.Must(t, s.receipts.sendDue(t.Context()))
	if len(emails.received("old")) != 0 || len(emails.received("new")) != 1 {
		t.Errorf("the receipts are %v, want one for the new order", emails.keys)
	}
}
