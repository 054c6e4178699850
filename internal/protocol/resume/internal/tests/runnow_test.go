package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

func wantRunNow(t *testing.T, store driver.Driver, call *driver.Record, want bool) {
	t.Helper()
	applied, err := engine.RunNow(t.Context(), store, call)
	testenv.Must(t, err)
	if applied != want {
		t.Errorf("RunNow returned %v for %+v, want %v", applied, call, want)
	}
}

func TestRunNowSkipsOnePause(t *testing.T) {
	t.Parallel()
	for name, kind := range kindsOfRecord {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				p, cards := start(t, store), newProvider()
				pay := p.wrap("charge", cards, kind)
				_ = pay("order-1")
				listed := onlyRecord(t, store, "order-1")
				time.Sleep(time.Hour)
				_ = pay(times(9, "order-1")...)
				p.resumeAfter(time.Second) // hides the call until its pause ends

				wantRunNow(t, store, listed, true)
				wantRunNow(t, store, listed, false)
				if r := onlyRecord(t, store, "order-1"); r.Attempt != 10 || !r.Unfinished {
					t.Errorf("got the record %+v, want it unfinished after 10 attempts", r)
				}
				p.resumeAfter(time.Second)
				cards.wantRequests(t, "order-1", 11)
				p.resumeAfter(5 * time.Minute)
				cards.wantRequests(t, "order-1", 11)
			})
		})
	}
}

func TestRunNowKeepsTheWindowAndItsMark(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		crashDuring(t, store, clientsRetry)
		p, cards := start(t, store), newProvider()
		pay := p.charge(cards)
		_ = pay("order-2")
		time.Sleep(window - time.Hour)
		wantRunNow(t, store, onlyRecord(t, store, "order-1"), true)
		wantRunNow(t, store, onlyRecord(t, store, "order-2"), true)

		time.Sleep(90 * time.Minute)
		p.wantUnknown(2)
		operations.WantError(t, pay("order-2"), idem.ErrOutcomeUnknown)
		p.resumeAfter(time.Second)
		cards.wantRequests(t, "order-1", 0)
		cards.wantRequests(t, "order-2", 1)
		p.wantUnknown(2)
	})
}

func TestRunNowLeavesACallThatIsNoLongerPending(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		pay := p.charge(cards)
		_ = pay("forgotten", "retried", "overdue")
		forgotten, retried, overdue := onlyRecord(t, store, "forgotten"), onlyRecord(t, store, "retried"), onlyRecord(t, store, "overdue")

		testenv.Must(t, p.op.Forget(t.Context(), "forgotten", idem.WithScope("charge")))
		wantRunNow(t, store, forgotten, false)
		cards.set(accept)
		testenv.Must(t, pay("retried"))
		wantRunNow(t, store, retried, false)
		time.Sleep(window + time.Minute)
		wantRunNow(t, store, overdue, false)

		// The finding that allows a late run has to survive.
		p.recordNotRun("overdue")
		wantRunNow(t, store, onlyRecord(t, store, "overdue"), false)
		p.resumeAfter(time.Second)
		cards.wantPaid(t, "overdue", "retried")
		cards.wantRequests(t, "forgotten", 1)
	})
}

var providerIsBack = admin.Reason{Who: "ann", Why: "the provider is back"}

func newOperator(store driver.Driver) *admin.Store {
	return admin.New(store, func(context.Context, admin.Change) {})
}

func TestRetryingAllJobsLeavesAnUnknownOneListed(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p := start(t, store, idem.WithRerunWindow(time.Hour))
		enqueue, err := idem.Later(p.op, "renew", byID, func(ctx context.Context, _ string) error {
			return testenv.ErrorOf(idem.Step(ctx, "charge", func(context.Context) (bool, error) { return false, errUnavailable }))
		})
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), "overdue"))
		time.Sleep(2 * time.Hour)
		testenv.Must(t, enqueue(t.Context(), "waiting"))
		time.Sleep(time.Minute)

		due, err := newOperator(store).RetryAll(t.Context(), "payments", "renew", providerIsBack)
		if err != nil || due != 1 {
			t.Errorf("made %d jobs due with the error %v, want 1", due, err)
		}
		p.wantUnknown(1)
	})
}

func TestRunningAllCallsLeavesOneThatCrashedTwice(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store), newProvider()
		_ = p.charge(cards)(append(times(9, "order-1"), "order-2")...)
		crashDuring(t, store, clientsRetry)
		listedEarlier := onlyRecord(t, store, "order-1")
		crashDuring(t, store, clientsRetry)
		wantRunNow(t, store, listedEarlier, false)

		calls := admin.Selection{Operation: "payments", Function: "charge"}
		testenv.Must(t, testenv.ErrorOf(newOperator(store).RunPendingCalls(t.Context(), calls, providerIsBack)))
		cards.set(accept)
		p.resumeAfter(time.Second)

		cards.wantPaid(t, "order-2")
		cards.wantRequests(t, "order-1", 9)
		p.wantUnknown(1)
	})
}
