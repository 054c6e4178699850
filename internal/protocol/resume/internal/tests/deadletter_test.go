package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

func TestDeadLetterThatAgesAfterItsRetryNeedsAnotherRetry(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, cards := start(t, store, idem.WithRetention(7*24*time.Hour)), newProvider()
		cards.set(func(string) error { return idem.Permanent(errUnavailable) })
		enqueue, err := idem.Later(p.op, "renew", byID, func(_ context.Context, order string) error { return cards.charge(order) })
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), "order-1"))

		operator := admin.New(store, func(context.Context, admin.Change) {})
		retry := func() {
			shown, err := operator.Show(t.Context(), onlyRecord(t, store, "order-1").Key)
			testenv.Must(t, err)
			testenv.Must(t, operator.Retry(t.Context(), shown, admin.Reason{Who: "ann", Why: "the provider is back"}))
		}
		time.Sleep(22 * time.Hour)
		cards.set(accept)
		retry()
		p.resumeAfter(2 * time.Hour)
		cards.wantRequests(t, "order-1", 1)
		p.log.WantLines(t, 1, "dead letter", "did not start within 23 hours")

		retry()
		p.resumeAfter(time.Minute)
		cards.wantPaid(t, "order-1")
	})
}
