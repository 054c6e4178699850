package conformance

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// interruptionFaults show only after a timeout, a freeze, or a lost reply.
var interruptionFaults = []fault{
	{name: "rolls back to a savepoint with the caller's context", transact: keepWritesOfCanceledCall},
	{name: "commits unconditionally after its lease expires", transact: commitWithoutCondition},
	{
		name: "forgets a takeover when its claim is resent",
		claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
			res, err := next(p)
			if res.Own && res.TookOver && len(res.Input) == 0 {
				res.TookOver, res.Attempt = false, 1
			}
			return res, err
		},
	},
}

func keepWritesOfCanceledCall(
	_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc,
) (driver.TransactResult, error) {
	var failure error
	res, err := next(uncanceledIfJoined(ctx), p, func(txCtx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := fn(txCtx, c)
		if c.Joined && err != nil && ctx.Err() != nil {
			failure = err
			return completeParams(p.Claim), nil //nolint:nilerr // this is the mistake
		}
		return done, err
	})
	return res, cmp.Or(err, failure)
}

func uncanceledIfJoined(ctx context.Context) context.Context {
	if ctx.Value(driver.TransactionKey{}) == nil {
		return ctx
	}
	return context.WithoutCancel(ctx)
}

// commitWithoutCondition lets a duplicate take over once a transaction's lease has expired, and
// still commits that transaction.
func commitWithoutCondition(
	m *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc,
) (driver.TransactResult, error) {
	m.tamper(p.Claim.Key, func(r *tiny.Record) { r.InTx = r.InTx && !m.leaseExpired(*r) })
	return next(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := fn(ctx, c)
		m.tamper(p.Claim.Key, func(r *tiny.Record) {
			r.Token = p.Claim.Token
			r.State = driver.StateClaimed
		})
		return done, err
	})
}

func TestAdvanceMayWaitForAnOpenTransaction(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	open := 0
	countOpen := func(change int) int {
		mu.Lock()
		defer mu.Unlock()
		open += change
		return open
	}

	var longestWait time.Duration
	f := fault{
		transact: func(_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
			countOpen(1)
			defer countOpen(-1)
			return next(ctx, p, fn)
		},
		harness: func(h *Harness) {
			h.Advance = func(_ testing.TB, d time.Duration) {
				began := time.Now()
				for countOpen(0) > 0 {
					time.Sleep(time.Millisecond)
				}
				longestWait = max(longestWait, time.Since(began))
				time.Sleep(d)
			}
		},
	}

	if r := f.runCase(t, "transactions/one-of-many-commits"); r.Failed() {
		t.Errorf("the case failed:\n%s", r.text())
	}
	if limit := 2 * nonBlockingCallLimit; longestWait == 0 || longestWait > limit {
		t.Errorf("Advance waited %v for the transaction, want more than 0 and at most %v", longestWait, limit)
	}
}
