package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

func TestClientsRetriesDoNotDelayItsPayment(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		_ = p.charge(cards)(times(12, "order-1")...)

		cards.set(accept)
		p.resumeAfter(2 * lease)
		cards.wantPaid(t, "order-1")
	})
}

func TestOldPaymentPausesForTenMinutesButResumableCallForAnHour(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		pay, export := p.charge(cards), p.wrap("export", cards, idem.Resumable())
		for range 12 {
			time.Sleep(15 * time.Minute)
			_, _ = pay("order-1"), export("export-1")
		}

		cards.set(accept)
		p.resumeAfter(8 * time.Minute)
		cards.wantRequests(t, "order-1", 12)
		p.resumeAfter(3 * time.Minute)
		cards.wantPaid(t, "order-1")
		cards.wantRequests(t, "export-1", 12)
		p.resumeAfter(50 * time.Minute)
		cards.wantPaid(t, "export-1")
	})
}

func TestOldTimeoutsMakeWayForANewPayment(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it sends thousands of requests")
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		pay, old := p.charge(cards), orders(56)
		for range 7 { // enough attempts for a backoff of half an hour
			_ = pay(old...)
			time.Sleep(11 * time.Minute)
		}
		_ = pay("new")

		// One after another, the old payments would keep the slots for six minutes.
		cards.set(func(order string) error {
			if order == "new" {
				return nil
			}
			time.Sleep(lease - 5*time.Second)
			return context.DeadlineExceeded
		})
		p.resume()
		time.Sleep(4 * time.Minute)
		cards.wantPaid(t, "new")
	})
}

func TestProviderIsAskedJustBeforeTheWindowEnds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		window, limit time.Duration
		wrap          func(*process, *provider) func(...string) error
	}{
		"UntilDone":                  {window, window, (*process).charge},
		"window beyond Resume's day": {72 * time.Hour, 24 * time.Hour, (*process).charge},
		"Resumable with a window": {window, window, func(p *process, cards *provider) func(...string) error {
			return p.wrap("charge", cards, idem.Resumable())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				p, cards := start(t, store, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(c.window)), newProvider()
				pay := c.wrap(p, cards)
				_ = pay("order-1", "order-2")
				time.Sleep(c.limit - 5*time.Minute)
				_ = pay(append(times(10, "order-1"), times(10, "order-2")...)...)
				p.resumeAfter(time.Minute) // schedules the next run
				cards.wantRequests(t, "order-1", 11)

				cards.set(func(order string) error {
					if order == "order-2" {
						return errUnavailable
					}
					return nil
				})
				p.resumeAfter(3*time.Minute + 5*time.Second)
				cards.wantPaid(t, "order-1")

				// There's only one last run.
				p.resumeAfter(10 * time.Second)
				p.resumeAfter(2 * time.Hour)
				cards.wantRequests(t, "order-2", 12)
				p.wantUnknown(1)
			})
		})
	}
}

func TestJobRunsJustBeforeItsWindowEnds(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store, idem.WithRerunWindow(time.Hour)), newProvider()
		enqueue, err := idem.Later(p.op, "renew", byID, func(_ context.Context, order string) error { return cards.charge(order) })
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), "order-1"))
		for range 5 {
			p.resumeAfter(11 * time.Minute)
		}
		cards.wantRequests(t, "order-1", 6)

		cards.set(accept)
		p.resumeAfter(4*time.Minute + 5*time.Second)
		cards.wantPaid(t, "order-1")
	})
}
