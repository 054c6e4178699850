package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

// kindsOfRecord includes Resumable, which stores what UntilDone did before it implied a window.
var kindsOfRecord = map[string]idem.WrapOption{"with a window": idem.UntilDone(), "without a window": idem.Resumable()}

func TestPaymentThatNothingResumesIsListedUntilItIsSettled(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		crashDuring(t, store, clientsRetry)
		_ = start(t, store).charge(newProvider())("order-2")

		renamed := start(t, store)
		renamed.wrap("capture", newProvider(), idem.UntilDone())
		renamed.resumeAfter(window - 10*time.Minute)
		renamed.wantUnknown(0)
		renamed.resumeAfter(15 * time.Minute)
		renamed.wantUnknown(2)
		renamed.resumeAfter(40 * 24 * time.Hour)
		renamed.wantUnknown(2)

		restored, cards := start(t, store), newProvider()
		restored.charge(cards)
		cards.set(accept)
		restored.recordNotRun("order-1")
		restored.recordNotRun("order-2")
		restored.resumeAfter(time.Second)
		cards.wantPaid(t, "order-1", "order-2")
		restored.wantUnknown(0)
	})
}

func TestRetryAfter23HoursDoesNotRunByDefault(t *testing.T) {
	t.Parallel()
	for name, kind := range kindsOfRecord {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				cards := newProvider()
				_ = start(t, store).wrap("charge", cards, kind)("order-1")

				p := start(t, store)
				pay := p.charge(cards)
				time.Sleep(window - 5*time.Minute)
				operations.WantError(t, pay("order-1"), idem.ErrPending)
				time.Sleep(10 * time.Minute)
				operations.WantError(t, pay("order-1"), idem.ErrOutcomeUnknown)
				cards.wantRequests(t, "order-1", 2)
				p.wantUnknown(1)
			})
		})
	}
}

func TestNotRunAllowsOneLateRunByDefault(t *testing.T) {
	t.Parallel()
	for name, kind := range kindsOfRecord {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				earlier, cards := start(t, store), newProvider()
				_ = earlier.wrap("charge", cards, kind)("order-1")
				earlier.resumeAfter(25 * time.Hour)
				earlier.wantUnknown(1)

				p := start(t, store)
				pay := p.charge(cards)
				p.recordNotRun("order-1")
				p.resumeAfter(2 * time.Hour)
				cards.wantRequests(t, "order-1", 2)

				operations.WantError(t, pay("order-1"), idem.ErrOutcomeUnknown)
				cards.wantRequests(t, "order-1", 2)
			})
		})
	}
}

func TestContinuedCallThatNoProcessCanReadIsListedAgain(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		compatible, cards := start(t, store), newProvider()
		_ = compatible.charge(cards)("order-1")

		changed := start(t, store)
		_, err := idem.Wrap(changed.op, "charge", func(int) (string, error) { return "order-1", nil },
			func(context.Context, int) (bool, error) { return true, nil }, idem.UntilDone(), idem.WithoutFingerprint())
		testenv.Must(t, err)
		changed.resumeAfter(25 * time.Hour)
		changed.recordNotRun("order-1")

		changed.resumeAfter(50 * time.Minute) // during a deployment, another process may still be able to
		changed.wantUnknown(0)
		changed.resumeAfter(15 * time.Minute)
		changed.wantUnknown(1)
		changed.log.WantLines(t, 1, "unknown again", "cannot read the stored input")

		cards.set(accept)
		compatible.recordNotRun("order-1")
		compatible.resumeAfter(time.Second)
		cards.wantPaid(t, "order-1")
	})
}
