package main

import (
	"net/http"
	"testing"
	"time"
)

func TestLookupSettlesAPaymentAfterTheWindow(t *testing.T) {
	t.Parallel()
	for card, wantCharged := range map[string]string{chargedThen500: chargedThen500, notChargedThen500: goodCard} {
		withStripe(t, func(f *stripeFixture) {
			f.click(card)
			f.runJobAfter(rerunWindow + time.Minute)
			f.runJobAfter(lookupInterval)
			f.wantNothingUnknown()

			f.click(goodCard)
			f.stripe.moveOn(notChargedThen500, "succeeded") // has no effect if the lookup canceled it
			f.want("paid", "900 on "+wantCharged)
		})
	}
}

func TestLookupDeclinesAPaymentThatNeverArrived(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(goodCard, arrivesLate)
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("declined")
	})
}

func TestLookupWaitsForTheSearchToCatchUp(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(goodCard, arrivesLate)
		time.Sleep(rerunWindow - time.Minute)
		f.clickWithFault(goodCard, replyIsLost)
		for range 20 {
			f.runJobAfter(10 * time.Minute)
		}
		f.want("paid", "900 on good")
	})
}

func TestLookupLeavesAPaymentPendingUntilItCanTell(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(processingCard)
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("pending")

		f.stripe.moveOn(processingCard, "succeeded")
		f.stripe.refusal = invalidRequest(http.StatusTooManyRequests, "rate_limit")
		f.runJobAfter(lookupInterval)
		f.want("pending", "900 on processing")

		f.stripe.refusal = nil
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on processing")
	})
}

func TestLookupWaitsOutARateLimit(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(chargedThen500)
		f.runJobAfter(rerunWindow + time.Minute)
		f.stripe.refusal = invalidRequest(http.StatusTooManyRequests, "rate_limit")
		time.AfterFunc(lookupInterval+5*time.Second, func() { f.stripe.update(func() { f.stripe.refusal = nil }) })
		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on "+chargedThen500)
	})
}

func TestLookupLeavesAnotherAmountToAPerson(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(chargedThen500)
		f.stripe.intents[0].Amount = 50
		f.runJobAfter(rerunWindow + time.Minute)
		f.runJobAfter(lookupInterval)
		f.want("pending", "50 on "+chargedThen500)
	})
	withPaidOrder(t, func(f *stripeFixture) {
		f.startRefund(refundedThen500, 400)
		f.stripe.refunds[0].Amount = 100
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
		refundedThen500:    {"refunded", []int64{400, 400, 1, 2}},
		notRefundedThen500: {"failed", []int64{400, 1, 2}},
		slowRefund:         {"pending", []int64{400, 400, 1, 2}},
	} {
		withPaidOrder(t, func(f *stripeFixture) {
			f.refund(1, 400, nil)
			f.startRefund(kind, 400)
			// Two refunds from the Dashboard push this one to the list's second page.
			f.stripe.refunds = append(f.stripe.refunds,
				&mockRefund{ID: "re_a", Amount: 1, Payment: "pi_1", Status: "succeeded"},
				&mockRefund{ID: "re_b", Amount: 2, Payment: "pi_1", Status: "succeeded"})

			f.runRefundJobAfter(rerunWindow + time.Minute)
			f.runRefundJobAfter(lookupInterval)
			f.wantRefunds([]string{"refunded", c.status}, c.amounts...)
		})
	}
}
