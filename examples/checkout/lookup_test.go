package main

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
)

func TestLookupSettlesAPaymentAfterTheWindow(t *testing.T) {
	t.Parallel()
	for card, wantCharged := range map[string]string{stripemock.ChargedThen500: stripemock.ChargedThen500, stripemock.NotChargedThen500: stripemock.GoodCard} {
		withStripe(t, func(f *stripeFixture) {
			f.click(card)
			f.runJobAfter(rerunWindow + time.Minute)
			f.runJobAfter(lookupInterval)
			f.wantNothingUnknown()

			f.click(stripemock.GoodCard)
			f.stripe.MoveOn(stripemock.NotChargedThen500, "succeeded") // has no effect if the lookup canceled it
			f.want("paid", "900 on "+wantCharged)
		})
	}
}

func TestLookupDeclinesAPaymentThatNeverArrived(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(stripemock.GoodCard, stripemock.ArrivesLate)
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("declined")
	})
}

func TestOrderThatCouldNotBeSentForADayIsNotChargedAfterItsCustomerLeft(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		remember := f.shop.beforeSend
		f.shop.beforeSend = func(context.Context, string, providerRequest) error { return errTimeout }
		f.click(stripemock.GoodCard)
		f.shop.beforeSend = remember
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("declined")
	})
}

func TestLookupDoesNotDeclineACardThatFollowsADebitWithoutTryingIt(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		shop, charger := f.shopWithoutOtherParts(), newStripeCharger(stripemock.NewClient(f.stripe, 0))
		payWith := func(ctx context.Context, method string) (string, error) {
			send := func(ctx context.Context, key string) (string, error) { return charger.charge(ctx, key, method, 900) }
			find := func(ctx context.Context, key string) (string, bool, error) { return charger.find(ctx, key, 900) }
			return shop.step(ctx, providerRequest{Purpose: method}, send, find)
		}
		pay, err := idem.Wrap(f.shop.payments, "bill", idem.KeyOf(func(id string) string { return id }), func(ctx context.Context, _ string) (string, error) {
			id, err := payWith(ctx, stripemock.Processing)
			if errors.As(err, new(*DeclinedError)) {
				return payWith(ctx, stripemock.GoodCard)
			}
			return id, err
		}, idem.UntilDone(), idem.WithoutFingerprint())
		testenv.Must(f.t, err)

		_, _ = pay(f.t.Context(), orderID)
		for range 6 {
			f.runJobAfter(12 * time.Hour)
		}
		f.stripe.MoveOn(stripemock.Processing, "requires_payment_method")
		f.runJobAfter(lookupInterval)
		if id, err := f.shop.payments.ResultOf[string](f.t.Context(), "bill", orderID); id != "pi_2" {
			f.t.Errorf("got %q and %v, want the card's payment", id, err)
		}
	})
}

func TestLookupWaitsForTheSearchToCatchUp(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(stripemock.GoodCard, stripemock.ArrivesLate)
		time.Sleep(rerunWindow - time.Minute)
		f.clickWithFault(stripemock.GoodCard, stripemock.ReplyIsLost)
		for range 20 {
			f.runJobAfter(10 * time.Minute)
		}
		f.want("paid", "900 on good")
	})
}

func TestLookupLeavesAPaymentPendingUntilItCanTell(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.Processing)
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("pending")

		f.stripe.MoveOn(stripemock.Processing, "succeeded")
		f.stripe.Refusal = stripemock.InvalidRequest(http.StatusTooManyRequests, "rate_limit")
		f.runJobAfter(lookupInterval)
		f.want("pending", "900 on processing")

		f.stripe.Refusal = nil
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on processing")
	})
}

func TestLookupWaitsOutARateLimit(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.ChargedThen500)
		f.runJobAfter(rerunWindow + time.Minute)
		f.stripe.Refusal = stripemock.InvalidRequest(http.StatusTooManyRequests, "rate_limit")
		time.AfterFunc(lookupInterval+5*time.Second, func() { f.stripe.Update(func() { f.stripe.Refusal = nil }) })
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on "+stripemock.ChargedThen500)
	})
}

func TestLookupLeavesAnotherAmountToAPerson(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.ChargedThen500)
		f.stripe.Intents[0].Amount = 50
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("pending", "50 on "+stripemock.ChargedThen500)
	})
	withPaidOrder(t, func(f *stripeFixture) {
		f.startRefund(stripemock.RefundedThen500, 400)
		f.stripe.Refunds[0].Amount = 100
		f.runRefundJobAfter(rerunWindow + time.Minute)
		f.runRefundJobAfter(lookupInterval)
		f.wantRefunds([]string{"pending"}, 100)
	})
}

func TestLookupSettlesARefundAfterTheWindow(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct {
		status  string
		amounts []int64
	}{
		stripemock.RefundedThen500:    {"refunded", []int64{400, 400, 1, 2}},
		stripemock.NotRefundedThen500: {"failed", []int64{400, 1, 2}},
		stripemock.SlowRefund:         {"pending", []int64{400, 400, 1, 2}},
	} {
		withPaidOrder(t, func(f *stripeFixture) {
			f.refund(1, 400, nil)
			f.startRefund(kind, 400)
			// Two refunds from the Dashboard push this one to the list's second page.
			f.stripe.Refunds = append(f.stripe.Refunds,
				&stripemock.Refund{ID: "re_a", Amount: 1, Payment: "pi_1", Status: "succeeded"},
				&stripemock.Refund{ID: "re_b", Amount: 2, Payment: "pi_1", Status: "succeeded"})

			f.runRefundJobAfter(rerunWindow + time.Minute)
			f.runRefundJobAfter(lookupInterval)
			f.wantRefunds([]string{"refunded", c.status}, c.amounts...)
		})
	}
}
