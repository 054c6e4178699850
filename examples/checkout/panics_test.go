package main

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
)

const clientBug = "a bug in the client"

// panickingTransport makes Stripe's client panic after each request arrives, as it might on a reply
// that it doesn't expect.
type panickingTransport struct{ stripe *stripemock.Stripe }

func (p panickingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if response, err := p.stripe.RoundTrip(r); err == nil {
		_ = response.Body.Close()
	}
	panic(clientBug)
}

// panickingService returns another replica, whose Stripe and email clients panic.
func (f *stripeFixture) panickingService() *service {
	f.t.Helper()
	email := func(context.Context, string, Order) error { panic(clientBug) }
	s, err := newService(f.shop.db, f.store, stripemock.NewClient(panickingTransport{f.stripe}, 0), stripemock.WebhookSecret, email)
	testenv.Must(f.t, err)
	return s
}

func (f *stripeFixture) resumeWithPanicsAfter(pause time.Duration) {
	f.t.Helper()
	time.Sleep(pause)
	testenv.Must(f.t, f.panickingService().shop.payments.ResumeOnce(f.t.Context()))
}

func (f *stripeFixture) wantPanicReported(err error) {
	f.t.Helper()
	testenv.WantMessage(f.t, err, "order "+orderID+": panic: "+clientBug)
	testenv.WantMessage(f.t, err, "panics_test.go") // the stack
}

func TestResumeSurvivesAPanicAndChargesOnce(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.clickWithFault(stripemock.GoodCard, stripemock.ArrivesLate)
		f.resumeWithPanicsAfter(jobInterval)
		f.want("pending", "900 on good")

		f.runJobAfter(2 * jobInterval)
		f.want("paid", "900 on good")
	})
}

func TestResumeSurvivesAPanicInTheLookup(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.ChargedThen500)
		f.resumeWithPanicsAfter(rerunWindow + time.Minute)
		f.resumeWithPanicsAfter(lookupInterval)
		f.want("pending", "900 on "+stripemock.ChargedThen500)

		f.runJobAfter(lookupInterval)
		f.want("paid", "900 on "+stripemock.ChargedThen500)
	})
}

func TestResumeSurvivesAPanicAndRefundsOnce(t *testing.T) {
	t.Parallel()
	withPaidOrder(t, func(f *stripeFixture) {
		f.stripe.Fault = stripemock.ArrivesLate
		f.startRefund("", 400)
		f.stripe.Fault = stripemock.NoFault
		f.resumeWithPanicsAfter(jobInterval)
		f.wantRefunds([]string{"pending"}, 400)

		f.runRefundJobAfter(2 * jobInterval)
		f.wantRefunds([]string{"refunded"}, 400)
	})
}

func TestReceiptJobSurvivesAPanic(t *testing.T) {
	t.Parallel()
	withPaidOrder(t, func(f *stripeFixture) {
		f.wantPanicReported(f.panickingService().receipts.sendDue(f.t.Context()))

		testenv.Must(f.t, f.receipts.sendDue(f.t.Context()))
		if got := f.mailbox.received(orderID); len(got) != 1 {
			f.t.Errorf("got the receipts %q, want one", got)
		}
	})
}

func TestWebhookJobSurvivesAPanic(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.click(stripemock.ChallengedCard)
		f.stripe.TakeEvents()
		f.stripe.MoveOn(stripemock.ChallengedCard, "canceled") // unlike a success, this makes the job ask Stripe

		healthy := f.service
		f.service = f.panickingService()
		f.deliver(f.stripe.TakeEvents()...)
		f.want("pending")

		time.Sleep(time.Minute)
		testenv.Must(f.t, healthy.webhooks.inbox.ResumeOnce(f.t.Context()))
		f.want("declined")
	})
}

func TestPanicDoesNotKeepTheJobFromOtherOrders(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		const orders = 20 // more than the job works on at once
		for i := range orders {
			f.shop.db.MustExec("INSERT INTO orders (id, cents, status) VALUES (?, 900, 'paid')", i)
		}

		err := f.panickingService().receipts.sendDue(f.t.Context())
		testenv.WantMessage(f.t, err, clientBug)
		if got := strings.Count(err.Error(), clientBug); got != orders {
			f.t.Errorf("the job reported %d orders, want %d", got, orders)
		}
	})
}
