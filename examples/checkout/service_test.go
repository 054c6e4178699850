package main

import (
	"context"
	"sync"
	"testing"
	"time"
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
		f.clickWithFault(goodCard, replyIsLost)
		time.Sleep(jobInterval)
		f.want("paid", "900 on good")
	})
}

func TestPendingRefundIsRetriedOnlyEveryTenMinutes(t *testing.T) {
	t.Parallel()
	withPaidOrder(t, func(f *stripeFixture) {
		f.startRefund(slowRefund, 400)
		provider := &countingRefunder{refundProvider: f.refunds.provider}
		f.refunds.provider = provider

		for range 60 {
			f.runRefundJobAfter(jobInterval)
		}
		provider.requests = 0
		for range 30 {
			f.runRefundJobAfter(jobInterval)
		}
		if provider.requests < 1 || provider.requests > 3 {
			f.t.Errorf("got %d requests in 30 minutes, want 1 to 3", provider.requests)
		}
	})
}

type countingRefunder struct {
	refundProvider
	requests int
}

func (c *countingRefunder) refund(ctx context.Context, key, charge string, cents int64) (string, error) {
	c.requests++
	return c.refundProvider.refund(ctx, key, charge, cents)
}
