package conformance

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

var hideTransactionCases = []testCase{
	{
		"hiding/rollback-loses-no-hidden-effect",
		"Inside Transact, a write that uses a context from driver.HideTransactions doesn't join the transaction, so it either " +
			"fails or survives the rollback.",
		needs{declaresExactlyOnce}, rollbackKeepsEffectOutsideTx,
	},
	{
		"hiding/other-transactions-stay",
		"If a Transact call runs inside another without joining it, writes that use the context from driver.HideOuterTransactions(inner, " +
			"outer) still belong to the inner transaction and roll back with it.",
		needs{declaresExactlyOnce, not(declaresSingleWriter)}, hidingKeepsInnerTransaction,
	},
	{
		"hiding/found-transaction-is-joined",
		"FindTransaction sets driver.TransactionKey only if the context carries the application's own transaction, which Transact then " +
			"joins with Claim.Joined set, so the call's writes commit or roll back when that transaction does.",
		needs{declaresExactlyOnce, isTransactionFinder, harnessHasInTransaction}, foundTransactionIsJoined,
	},
	{
		"hiding/found-transaction-is-hidden",
		"After driver.HideTransactions hides an application transaction, FindTransaction no longer finds it, and if Harness.Effect " +
			"succeeds with the resulting context, its write survives that transaction's rollback.",
		needs{declaresExactlyOnce, isTransactionFinder, harnessHasInTransaction}, foundTransactionCanBeHidden,
	},
}

var errRollBack = errors.New("roll back")

// tryWriteWithTxHidden tries to write an effect as an AtLeastOnce function would, and reports
// whether it succeeded.
func (s *suite) tryWriteWithTxHidden(ctx context.Context, id string) bool {
	defer func() { _ = recover() }() // Effect may panic if the context carries no transaction

	ctx, cancel := context.WithTimeout(ctx, s.hangTimeout())
	defer cancel()
	return s.h.Effect(driver.HideTransactions(ctx), id) == nil
}

func (s *suite) wantRollback(err error) {
	if !errors.Is(err, errRollBack) {
		s.Errorf("the transaction returned %v, want the error of its function", err)
	}
}

func rollbackKeepsEffectOutsideTx(s *suite) {
	id := newID()
	written := false
	_, err := s.transactOn(s.d, s.ctx, exactlyOnceClaim(newID()), func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		written = s.tryWriteWithTxHidden(ctx, id)
		return driver.CompleteParams{}, errRollBack
	})

	s.wantRollback(err)
	if written {
		s.wantEffects(id, 1)
	}
}

func hidingKeepsInnerTransaction(s *suite) {
	id := newID()
	write := s.failingTransactFunc(id, func() error { return errRollBack })
	_, err := s.transactOn(s.d, s.ctx, exactlyOnceClaim(newID()), func(outer context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		apart, cancel := context.WithTimeout(driver.HideTransactions(outer), s.hangTimeout())
		defer cancel()
		_, err := s.transactOn(s.d, apart, exactlyOnceClaim(id), func(inner context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			return write(driver.HideOuterTransactions(inner, outer), c)
		})
		return driver.CompleteParams{}, err
	})

	s.wantRollback(err)
	s.wantEffects(id, 0)
}

// findTransaction calls FindTransaction and checks that the returned context carries a transaction,
// or doesn't if want is false.
func (s *suite) findTransaction(ctx context.Context, want bool) context.Context {
	f, _ := driver.As[driver.TransactionFinder](s.d)
	ctx = f.FindTransaction(ctx)
	if got := ctx.Value(driver.TransactionKey{}) != nil; got != want {
		s.Errorf("after FindTransaction, driver.TransactionKey has a value: %v, want %v", got, want)
	}
	return ctx
}

func foundTransactionIsJoined(s *suite) {
	s.findTransaction(s.ctx, false)

	id := newID()
	joinAndReturn := func(end error) error {
		return s.h.InTransaction(s.ctx, func(ctx context.Context) error {
			p := exactlyOnceClaim(id)
			res, err := s.transactOn(s.d, s.findTransaction(ctx, true), p, s.effectFunc(p, id))
			if err != nil {
				return err
			}
			if res.Claim.Decision != driver.DecisionClaimed || !res.Claim.Joined {
				s.Errorf("the claim returned %v, Joined %v; want Claimed, Joined", res.Claim.Decision, res.Claim.Joined)
			}
			return end
		})
	}

	s.wantRollback(joinAndReturn(errRollBack))
	s.wantEffects(id, 0)

	if err := joinAndReturn(nil); err != nil {
		s.Errorf("InTransaction returned %v", err)
	}
	s.wantEffects(id, 1)
}

func foundTransactionCanBeHidden(s *suite) {
	id := newID()
	written := false
	err := s.h.InTransaction(s.ctx, func(ctx context.Context) error {
		ctx = s.findTransaction(ctx, true)
		s.findTransaction(driver.HideTransactions(ctx), false)
		written = s.tryWriteWithTxHidden(ctx, id)
		return errRollBack
	})

	s.wantRollback(err)
	if written {
		s.wantEffects(id, 1)
	}
}
