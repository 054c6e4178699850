package main

import (
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
)

func TestReceiptIsSentOnceAfterTheJobFinishesThePayment(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(stripemock.GoodCard, stripemock.ReplyIsLost)
		f.sendReceipts(0)
		f.runJobAfter(time.Minute)
		f.sendReceipts(1)
		time.Sleep(twoMonths)
		f.sendReceipts(1)
	})
}

func TestReceiptOutlastsALongOutage(t *testing.T) {
	t.Parallel()
	withPaidOrder(t, func(f *stripeFixture) {
		f.mailbox.failure = idem.Permanent(errRateLimit)
		if err := f.receipts.sendDue(f.t.Context()); !errors.Is(err, errRateLimit) {
			f.t.Errorf("sendDue returned %v, want %v", err, errRateLimit)
		}
		time.Sleep(3 * 24 * time.Hour)
		f.mailbox.failure = nil
		f.sendReceipts(1)
	})
}

func (f *stripeFixture) sendReceipts(wantInAll int) {
	f.t.Helper()
	testenv.Must(f.t, f.receipts.sendDue(f.t.Context()))
	if got := f.mailbox.received(orderID); len(got) != wantInAll {
		f.t.Errorf("the customer received the receipts %q, want %d", got, wantInAll)
	}
}
