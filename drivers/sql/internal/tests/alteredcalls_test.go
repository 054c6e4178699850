package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// payingCall is a call that writes an effect with its own name, which is also its key.
type payingCall struct {
	name                 string
	op                   *idem.Operation
	fn                   func(context.Context) error
	wantFirst, wantRetry error
}

// checkEveryKindOfCall pays in every way that idem offers, purges the expired records in between,
// and retries each payment.
func checkEveryKindOfCall(t *testing.T, b *testStore) {
	t.Helper()
	pay := func(ctx context.Context, name string) error {
		return testenv.ErrorOf(b.db.ExecContext(ctx, b.db.Rebind("INSERT INTO "+b.table+"_effects VALUES (?)"), name))
	}
	calls := everyKindOfCall(t, b, pay)
	jobs := stores.Operation(t, "jobs", b.Store, idem.AtLeastOnce)
	payLater, err := idem.Later(jobs, "pay", idem.KeyOf(func(name string) string { return name }), pay)
	testenv.Must(t, err)
	enqueue := func() {
		tx := b.db.MustBegin()
		testenv.Must(t, errors.Join(payLater(b.Join(t.Context(), tx), "job"), tx.Commit()))
	}

	const expiredPerCall = 3
	for _, c := range calls {
		if err := idem.Do(t.Context(), c.name, c.fn, idem.On(c.op)); !errors.Is(err, c.wantFirst) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.wantFirst)
		}
		for i := range expiredPerCall {
			id := fmt.Sprint("expired after ", c.name, i)
			b.mustClaim(claimOf(id), driver.DecisionClaimed)
			b.change(t, "purge_at = 1", id)
		}
	}
	enqueue()
	checkBatchesReportWhatTheyStored(t, b)
	b.wantPurged(1000, expiredPerCall*len(calls))

	for _, c := range calls {
		err := idem.Do(t.Context(), c.name, c.fn, idem.On(c.op))
		if paid := b.count(c.name); paid != 1 || !errors.Is(err, c.wantRetry) {
			t.Errorf("%s: got %d payments and %v after a retry, want 1 and %v", c.name, paid, err, c.wantRetry)
		}
	}
	for range 2 {
		testenv.Must(t, jobs.ResumeOnce(t.Context()))
		if paid := b.count("job"); paid != 1 {
			t.Errorf("the job paid %d times, want once", paid)
		}
		enqueue()
	}
}

func everyKindOfCall(t *testing.T, b *testStore, pay func(context.Context, string) error) []payingCall {
	t.Helper()
	atLeastOnce := stores.Operation(t, "least", b.Store, idem.AtLeastOnce)
	return []payingCall{
		// This comes first, because a counter's first value is also the status of a locked key.
		{name: "exactly once", op: stores.Operation(t, "exactly", b.Store, idem.ExactlyOnce), fn: b.write("exactly once")},
		{name: "at least once", op: atLeastOnce, fn: func(ctx context.Context) error { return pay(ctx, "at least once") }},
		{
			name: "at most once", op: stores.Operation(t, "most", b.Store, idem.AtMostOnce),
			fn: func(ctx context.Context) error { return pay(ctx, "at most once") },
		},
		{
			name: "saga", op: atLeastOnce, wantFirst: errInterrupted,
			fn: func(ctx context.Context) error {
				_, err := idem.Step(ctx, "pay", func(ctx context.Context) (bool, error) { return true, pay(ctx, "saga") })
				if attempt, _ := idem.FromContext(ctx); err == nil && attempt.Number() == 1 {
					return errInterrupted
				}
				return err
			},
		},
		{
			name: "enlisted", op: stores.Operation(t, "own", b.Store, idem.AtLeastOnce, idem.WithOwnTransaction()),
			wantFirst: errInterrupted, wantRetry: idem.ErrResultOmitted,
			fn: func(ctx context.Context) error {
				tx := b.db.MustBegin()
				defer func() { _ = tx.Rollback() }()
				if _, err := b.Enlist(ctx, tx); err != nil {
					return err
				}
				tx.MustExec("INSERT INTO " + b.table + "_effects VALUES ('enlisted')")
				return errors.Join(tx.Commit(), errInterrupted)
			},
		},
	}
}

// checkBatchesReportWhatTheyStored covers the statements that a store sends only under load.
func checkBatchesReportWhatTheyStored(t *testing.T, b *testStore) {
	t.Helper()
	batching, err := idemsql.New(new(batch.Probe).Into(t.Context()), b.db, b.opts...)
	testenv.Must(t, err)
	for i := range 6 {
		p := claimOf(fmt.Sprint("batched ", i))
		granted, err := batching.Claim(t.Context(), p)
		testenv.Must(t, err)
		completed, err := batching.Complete(t.Context(), completionOf(p, "paid"))
		testenv.Must(t, err)

		stored := b.mustClaim(claimOf(p.Key.ID), driver.DecisionCompleted)
		if granted.Fence != stored.Fence || !completed.CompletedAt.Equal(stored.CompletedAt) {
			t.Errorf("batches reported fence %d and %v, want %d and %v", granted.Fence, completed.CompletedAt, stored.Fence, stored.CompletedAt)
		}
	}
}

func (b *testStore) wantPurged(limit, want int) {
	b.t.Helper()
	res, err := b.Purge(b.t.Context(), driver.PurgeParams{Limit: limit})
	if err != nil || res.Purged != want {
		b.t.Fatalf("with a limit of %d: got %d purged records and %v, want %d", limit, res.Purged, err, want)
	}
}
