package tests_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

func TestHungFunctionDelaysNoOtherFunctionOrJob(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, stuck, cards := start(t, store), newProvider(), newProvider()
		export, pay := p.wrap("export", stuck, idem.Resumable()), p.charge(cards)
		enqueue, err := idem.Later(p.op, "renew", byID, func(_ context.Context, order string) error { return cards.charge(order) })
		testenv.Must(t, err)
		_ = export(orders(9)...)
		time.Sleep(lease)
		_ = pay("payment")
		testenv.Must(t, enqueue(t.Context(), "job"))
		time.Sleep(time.Second)

		stuck.set(hang(t))
		cards.set(accept)
		p.resume()
		time.Sleep(lease + 10*time.Second)
		cards.wantPaid(t, "payment", "job")
		p.log.WantLines(t, 1, "resumed calls hang", `function \"export\"`)
	})
}

func TestEightHungPaymentsStopOthersForOnlyALease(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		pay := p.charge(cards)
		_ = pay(orders(8)...)
		time.Sleep(2 * lease)
		_ = pay("healthy")

		cards.set(func(order string) error {
			if order == "healthy" {
				return nil
			}
			return hang(t)(order)
		})
		p.resume()
		time.Sleep(lease - 5*time.Second)
		cards.wantRequests(t, "healthy", 1) // a provider that's merely slow receives no more load
		time.Sleep(15 * time.Second)
		cards.wantPaid(t, "healthy")
	})
}

func TestFunctionWhoseSlotsAllHangIsReportedAndStartsNoMore(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it sends thousands of requests")
	const slots = 64
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		pay := p.charge(cards)
		_ = pay(orders(slots)...)
		time.Sleep(lease)

		var hung atomic.Int64
		cards.set(func(order string) error {
			hung.Add(1)
			return hang(t)(order)
		})
		p.resume()
		time.Sleep(8*lease + lease/2)
		if len(p.log.Lines("resumed calls hang", `function \"charge\"`)) == 0 {
			t.Errorf("%d calls hang and no other is due, but the log has only %q", hung.Load(), p.log.Lines("WARN"))
		}

		cards.set(refuse)
		_ = pay("one more")
		time.Sleep(2 * lease)
		cards.wantRequests(t, "one more", 1)
		if hung.Load() != slots {
			t.Errorf("%d calls hang, want %d", hung.Load(), slots)
		}
	})
}
