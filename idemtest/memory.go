package idemtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// memoryStore is the default store. It extends the memory driver with transactions that contain
// only records.
type memoryStore struct{ *idemmemory.Store }

func openMemory(tb testing.TB) driver.Driver {
	tb.Helper()

	store, err := idemmemory.New()
	if err != nil {
		tb.Fatal(err)
	}
	return memoryStore{store}
}

func (m memoryStore) Capabilities() driver.Capabilities {
	caps := m.Store.Capabilities()
	caps.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce)
	caps.Shared = true
	return caps
}

// undoLog lists the records to delete if a transaction rolls back, including any that its nested
// transactions wrote.
type undoLog struct {
	mu      sync.Mutex
	records []driver.ResolveParams
}

func (l *undoLog) add(records ...driver.ResolveParams) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, records...)
}

// deleteRecordParams returns a request that deletes a granted claim's record.
func deleteRecordParams(p *driver.ClaimParams, granted *driver.ClaimResult) driver.ResolveParams {
	return driver.ResolveParams{Key: p.Key, Fence: granted.Fence, Action: driver.ResolveForget, Format: p.Format}
}

func (m memoryStore) Schedule(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	log, ok := ctx.Value(driver.TransactionKey{}).(*undoLog)
	if !ok {
		return driver.ClaimResult{}, fmt.Errorf("%w: transaction belongs to a different store; pass that store to idemtest.WithStore", driver.ErrInvalid)
	}
	res, err := m.Claim(ctx, p)
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}
	if !res.TookOver {
		log.add(deleteRecordParams(&p, &res))
	}
	_, err = m.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true, NotBegun: true})
	return res, err
}

func (m memoryStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	always := context.WithoutCancel(ctx)
	p.Claim.Guarantee = driver.AtLeastOnce
	res.Claim, err = m.Claim(always, p.Claim)
	if err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}

	outer, joined := ctx.Value(driver.TransactionKey{}).(*undoLog)
	res.Claim.Joined = joined
	log := new(undoLog)
	log.add(deleteRecordParams(&p.Claim, &res.Claim))

	outcome, err := fn(context.WithValue(ctx, driver.TransactionKey{}, log), res.Claim)
	if err != nil {
		_, failure := m.Release(always, driver.ReleaseParams{Key: p.Claim.Key, Token: p.Claim.Token})
		for _, forget := range log.records {
			if failure == nil {
				_, failure = m.Resolve(always, forget)
			}
		}
		return res, errors.Join(err, failure)
	}

	if joined {
		outer.add(log.records...)
	}
	res.Complete, err = m.Complete(always, outcome)
	return res, err
}
