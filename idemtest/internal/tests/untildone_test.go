package tests_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestUntilDoneCallIsRefusedInsideATransactionButNotAfterIt(t *testing.T) {
	t.Parallel()
	ledgerStore, err := idemsql.Open(t.Context(), bubbledb.New(t))
	testenv.Must(t, err)
	ledger := stores.Operation(t, "ledger", ledgerStore, idem.ExactlyOnce)
	jobs := stores.Operation(t, "jobs", ledgerStore, idem.AtLeastOnce)

	var charges atomic.Int64
	key := idem.KeyOf(func(id string) string { return id })
	pay, err := idem.Wrap(stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce), "charge", key,
		func(context.Context, string) (int64, error) { return charges.Add(1), nil }, idem.UntilDone())
	testenv.Must(t, err)
	payLater, err := idem.Later(jobs, "pay", key, func(ctx context.Context, id string) error { return testenv.ErrorOf(pay(ctx, id)) })
	testenv.Must(t, err)

	testenv.Must(t, idem.Do(t.Context(), "request-1", func(ctx context.Context) error {
		testenv.WantMessage(t, testenv.ErrorOf(pay(ctx, "inside")), "inside a transaction")
		testenv.Must(t, idem.AfterCommit(ctx, func(ctx context.Context) { testenv.Must(t, testenv.ErrorOf(pay(ctx, "after"))) }))
		return payLater(ctx, "job")
	}, idem.On(ledger)))
	testenv.Must(t, jobs.Drain(t.Context()))
	if charges.Load() != 2 {
		t.Errorf("got %d charges, want one after the commit and one from the job", charges.Load())
	}
}
