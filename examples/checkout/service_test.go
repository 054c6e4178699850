package main

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/examples/stripepay/stripemock"
)

// A shop without webhooks removes their job, which must not end the others.
func TestJobsKeepRunningWithoutTheInbox(t *testing.T) {
	t.Parallel()
	withStripe(t, func(f *stripeFixture) {
		f.webhooks.inbox = f.receipts.emails // which has no jobs, so Resume returns immediately
		ctx, stop := context.WithCancel(f.t.Context())
		var jobs sync.WaitGroup
		jobs.Go(func() { f.runJobs(ctx) })
		defer jobs.Wait()
		defer stop()

		time.Sleep(time.Second)
		f.clickWithFault(stripemock.GoodCard, stripemock.ReplyIsLost)
		time.Sleep(jobInterval)
		f.want("paid", "900 on good")
	})
}

func TestPendingRefundIsNotSentAgainAndIsFetchedOnlyAboutHourly(t *testing.T) {
	t.Parallel()
	withPaidOrder(t, func(f *stripeFixture) {
		f.startRefund(stripemock.SlowRefund, 400)
		provider := &countingRefunder{refundProvider: f.refunds.provider}
		f.refunds.provider = provider

		for range 60 {
			f.runRefundJobAfter(jobInterval)
		}
		provider.lookups = 0
		for range 120 {
			f.runRefundJobAfter(jobInterval)
		}
		if provider.requests != 0 || provider.lookups < 2 || provider.lookups > 3 {
			f.t.Errorf("got %d more requests, and %d lookups in two hours; want none, and 2 or 3", provider.requests, provider.lookups)
		}
	})
}

type countingRefunder struct {
	refundProvider
	requests, lookups int
}

func (c *countingRefunder) refund(ctx context.Context, key, charge string, cents int64) (string, error) {
	c.requests++
	return c.refundProvider.refund(ctx, key, charge, cents)
}

func (c *countingRefunder) findRefund(ctx context.Context, key, charge string, cents int64) (string, error) {
	c.lookups++
	return c.refundProvider.findRefund(ctx, key, charge, cents)
}
