package tests_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

// crashDuring starts a process that's killed during its next request to the provider, and waits for its
// lease to expire.
func crashDuring(t *testing.T, store *bubblestore.Store, run func(p *process, pay func(...string) error)) {
	t.Helper()
	p, cards := start(t, store), newProvider()
	cards.set(func(string) error {
		p.store.Kill()
		return errUnavailable
	})
	run(p, p.charge(cards))
	cards.wantRequests(t, "order-1", 1)
	time.Sleep(2 * lease)
}

func clientsRetry(_ *process, pay func(...string) error) { _ = pay("order-1") }

func resumedRun(p *process, _ func(...string) error) {
	time.Sleep(10 * time.Minute)
	_ = p.op.ResumeOnce(p.t.Context())
}

func TestOneCrashAfterManyRetriesNeedsNoOperator(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		_ = p.charge(cards)(times(12, "order-1")...)
		crashDuring(t, store, clientsRetry)

		cards.set(accept)
		p.resumeAfter(10 * time.Minute)
		cards.wantPaid(t, "order-1")
		p.wantUnknown(0)
	})
}

func TestTwoCrashesInARowAfterTenAttemptsMakeTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	for name, secondRun := range map[string]func(*process, func(...string) error){"by a client": clientsRetry, "by Resume": resumedRun} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				p, cards := start(t, store), newProvider()
				_ = p.charge(cards)(times(9, "order-1")...)
				crashDuring(t, store, clientsRetry)
				crashDuring(t, store, secondRun)

				p.resumeAfter(10 * time.Minute)
				cards.wantRequests(t, "order-1", 9)
				p.wantUnknown(1)
			})
		})
	}
}

func TestCallThatCrashedTwiceRunsAloneAmongAllFunctions(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		crashDuring(t, store, clientsRetry)
		crashDuring(t, store, clientsRetry)

		p, cards, refunds := start(t, store), newProvider(), newProvider()
		p.charge(cards)
		_ = p.wrap("refund", refunds, idem.UntilDone())(orders(20)...)

		var runningRefunds, besideSuspect atomic.Int64
		refunds.set(func(string) error {
			runningRefunds.Add(1)
			defer runningRefunds.Add(-1)
			time.Sleep(10 * time.Second)
			return nil
		})
		cards.set(func(string) error {
			for range 5 {
				besideSuspect.Add(runningRefunds.Load())
				time.Sleep(time.Second)
			}
			return nil
		})
		p.resumeAfter(10 * time.Minute)

		cards.wantPaid(t, "order-1")
		refunds.wantPaid(t, orders(20)...)
		if besideSuspect.Load() > 0 {
			t.Error("refunds ran beside a charge that had crashed twice")
		}
	})
}
