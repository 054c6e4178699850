package idemtest

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// memory is the default store: the memory driver, with transactions that contain only records.
type memory struct{ *idemmemory.Store }

func openMemory(tb testing.TB) driver.Driver {
	tb.Helper()

	store, err := idemmemory.New()
	if err != nil {
		tb.Fatal(err)
	}
	return memory{store}
}

func (m memory) Capabilities() driver.Capabilities {
	caps := m.Store.Capabilities()
	caps.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce)
	caps.Shared = true
	return caps
}

// undoLog lists the records that a transaction and those nested in it have written.
type undoLog struct{ records []driver.ResolveParams }

func (m memory) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	always := context.WithoutCancel(ctx)
	p.Claim.Guarantee = driver.AtLeastOnce
	res.Claim, err = m.Claim(always, p.Claim)
	if err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}

	outer, joined := ctx.Value(driver.TransactionKey{}).(*undoLog)
	res.Claim.Joined = joined
	log := &undoLog{[]driver.ResolveParams{{Key: p.Claim.Key, Fence: res.Claim.Fence, Action: driver.ResolveForget, Format: p.Claim.Format}}}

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
		outer.records = append(outer.records, log.records...)
	}
	res.Complete, err = m.Complete(always, outcome)
	return res, err
}
