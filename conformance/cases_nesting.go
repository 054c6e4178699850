package conformance

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

var nestingCases = []testCase{
	{
		"nesting/inner-joins-the-outer",
		"A Transact call nested in another on the same store joins the outer transaction and sets Claim.Joined, and both calls' " +
			"writes and outcomes are committed.",
		needs{declaresExactlyOnce}, innerTransactionJoinsOuter,
	},
	{
		"nesting/inner-failure-rolls-back-the-inner",
		"If a nested Transact call's function fails at any depth, the call rolls back only its own writes and claim and returns the error " +
			"unchanged, although if that call's context was canceled, the outer transaction may fail too.",
		needs{declaresExactlyOnce, hasSavepoints}, innerFailureRollsBackOnlyInner,
	},
	{
		"nesting/inner-failure-fails-the-whole",
		"If the driver declares NoSavepoints and a nested Transact call's function fails or panics, the outer Transact commits nothing " +
			"and returns an error other than ErrBusy, ErrConflict, or ErrUnknown, even if the outer function ignores the failure.",
		needs{declaresExactlyOnce, not(hasSavepoints)}, innerFailureRollsBackOuter,
	},
	{
		"nesting/held-inner-key-commits-all-or-nothing",
		"If the driver declares NoSavepoints and an unrelated transaction holds a nested Transact call's key, either the nested call " +
			"returns DecisionInFlight and the outer call commits, or both calls return ErrConflict and commit nothing.",
		needs{declaresExactlyOnce, not(hasSavepoints), not(declaresSingleWriter)}, heldInnerKeyIsAllOrNothing,
	},
	{
		"nesting/outer-failure-takes-the-inner-with-it",
		"If a nested Transact call succeeds but the outer function then fails, the nested call's writes and record are rolled back too.",
		needs{declaresExactlyOnce}, outerFailureRollsBackInner,
	},
	{
		"nesting/completed-inner-replays",
		"If a nested Transact call's key is already completed, it returns DecisionCompleted without calling its function, and the " +
			"outer transaction still commits.",
		needs{declaresExactlyOnce}, innerTransactionReplays,
	},
	{
		"nesting/claim-inside-is-refused-or-apart",
		"When called with a Transact function's context, Claim and Complete take effect outside the transaction and survive its rollback, " +
			"unless the driver declares SingleWriter, in which case Claim immediately returns ErrNested.",
		needs{declaresExactlyOnce, declaresLeases}, claimInTxIsRefusedOrSeparate,
	},
	{
		"nesting/hidden-transaction-is-not-joined",
		"Transact puts its transaction in the context under driver.TransactionKey, so after driver.HideTransactions, a nested Transact " +
			"call commits on its own, or returns ErrNested if the driver declares SingleWriter.",
		needs{declaresExactlyOnce}, hiddenTransactionIsNotJoined,
	},
}

func hiddenTransactionIsNotJoined(s *suite) {
	outer, inner := newID(), newID()
	failure := errors.New("outer fn failed")
	_, err := s.transactOn(s.d, s.ctx, exactlyOnceClaim(outer), func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		if ctx.Value(driver.TransactionKey{}) == nil {
			s.Errorf("the context of fn carries nothing under driver.TransactionKey")
		}
		ctx, cancel := context.WithTimeout(ctx, s.hangTimeout())
		defer cancel()
		q := exactlyOnceClaim(inner)
		res, err := s.transactOn(s.d, driver.HideTransactions(ctx), q, s.effectFunc(q, inner))
		switch {
		case s.caps.SingleWriter && !errors.Is(err, driver.ErrNested):
			s.Errorf("the transaction inside returned %v, want ErrNested", err)
		case !s.caps.SingleWriter && (err != nil || res.Claim.Joined):
			s.Errorf("the transaction inside returned Joined %v, %v; want another transaction", res.Claim.Joined, err)
		}
		return driver.CompleteParams{}, failure
	})
	if err != failure { //nolint:errorlint // the error must be unchanged
		s.Errorf("Transact returned %v, want fn's error unchanged", err)
	}
	if !s.caps.SingleWriter {
		s.wantEffects(inner, 1)
	}
}

func innerTransactionJoinsOuter(s *suite) {
	outer, inner := newID(), newID()
	p := exactlyOnceClaim(outer)
	res := s.transact(p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		q := exactlyOnceClaim(inner)
		res, err := s.transactOn(s.d, ctx, q, s.effectFunc(q, inner))
		if err != nil {
			return driver.CompleteParams{}, err
		}
		if res.Claim.Decision != driver.DecisionClaimed || !res.Claim.Joined {
			s.Errorf("the inner claim returned %v, Joined %v; want Claimed, Joined", res.Claim.Decision, res.Claim.Joined)
		}
		return s.effectFunc(p, outer)(ctx, c)
	})
	if res.Claim.Joined {
		s.Errorf("the outer claim returned Joined true, want false")
	}
	for _, id := range []string{outer, inner} {
		s.wantEffects(id, 1)
		if d := s.transact(exactlyOnceClaim(id), s.failIfCalled).Claim.Decision; d != driver.DecisionCompleted {
			s.Errorf("after the commit, a claim returned %v; want Completed", d)
		}
	}
}

func innerFailureRollsBackOnlyInner(s *suite) {
	outer, inner := newID(), newID()
	p := exactlyOnceClaim(outer)
	failure := errors.New("inner fn failed")
	s.transact(p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		_, err := s.transactOn(s.d, ctx, exactlyOnceClaim(inner), s.failingTransactFunc(inner, func() error { return failure }))
		if err != failure { //nolint:errorlint // the error must be unchanged
			s.Errorf("the inner Transact returned %v, want fn's error unchanged", err)
		}
		return s.effectFunc(p, outer)(ctx, c)
	})
	s.wantEffects(outer, 1)
	s.wantRolledBack(exactlyOnceClaim(inner), inner)
	s.wantCanceledInnerRolledBack()
	s.wantBothFailedLevelsRolledBack()
}

// wantBothFailedLevelsRolledBack has a joined transaction fail because one inside it failed. In
// SQL, ROLLBACK TO keeps its savepoint. If a driver reuses one name and doesn't release the
// savepoint, the second rollback stops there too, and the middle level's write is committed.
func (s *suite) wantBothFailedLevelsRolledBack() {
	outer, middle, inner := newID(), newID(), newID()
	failingInner := s.failingTransactFunc(inner, func() error { return errRollBack })
	failingMiddle := func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		if err := s.h.Effect(ctx, middle); err != nil {
			s.Errorf("Effect returned %v", err)
		}
		_, err := s.transactOn(s.d, ctx, exactlyOnceClaim(inner), failingInner)
		s.wantRollback(err)
		return driver.CompleteParams{}, errRollBack
	}

	err := s.transactAround(outer, func(ctx context.Context) {
		_, err := s.transactOn(s.d, ctx, exactlyOnceClaim(middle), failingMiddle)
		s.wantRollback(err)
	})
	if err != nil {
		s.Fatalf("after two levels of joined transactions failed, the outer Transact returned %v", err)
	}

	s.wantEffects(outer, 2)
	if n, err := s.h.Effects(s.ctx, middle); n != 0 || err != nil {
		s.Fatalf("a joined transaction failed after one inside it did, and Effects returned %d, %v for its write; want 0, "+
			"so check that each rollback also releases its savepoint", n, err)
	}
	s.wantRolledBack(exactlyOnceClaim(middle), middle)
	s.wantRolledBack(exactlyOnceClaim(inner), inner)
}

// wantCanceledInnerRolledBack cancels a joined transaction's context after its write, as a timeout
// would, so the driver can't use that context for the rollback. The outer transaction may fail too,
// but it must not commit the write.
func (s *suite) wantCanceledInnerRolledBack() {
	inner := newID()
	_ = s.transactAround(newID(), func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		_, err := s.transactOn(s.d, ctx, exactlyOnceClaim(inner), s.failingTransactFunc(inner, func() error {
			cancel()
			return ctx.Err()
		}))
		if err == nil {
			s.Errorf("the inner Transact returned no error, although its fn returned a canceled context's error")
		}
	})

	if n, err := s.h.Effects(s.ctx, inner); n != 0 || err != nil {
		s.Errorf("after the context of the inner Transact was canceled and its fn failed, Effects returned %d, %v; want 0", n, err)
	}
}

// transactAround runs a transaction that writes the effect id before and after calling inner. It
// ignores a panic in inner and an error from the second write.
func (s *suite) transactAround(id string, inner func(ctx context.Context)) error {
	p := exactlyOnceClaim(id)
	_, err := s.transactOn(s.d, s.ctx, p, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		if err := s.h.Effect(ctx, id); err != nil {
			s.Errorf("Effect returned %v", err)
		}
		func() {
			defer func() { _ = recover() }()
			inner(ctx)
		}()
		_ = s.h.Effect(ctx, id)
		return completeParams(p), nil
	})
	return err
}

func innerFailureRollsBackOuter(s *suite) {
	for how, end := range inKeyOrder(map[string]func() error{
		"failed":   func() error { return errRollBack },
		"panicked": func() error { panic(errRollBack) },
	}) {
		outer, inner := newID(), newID()
		err := s.transactAround(outer, func(ctx context.Context) {
			_, err := s.transactOn(s.d, ctx, exactlyOnceClaim(inner), s.failingTransactFunc(inner, end))
			s.wantRollback(err)
		})

		if err == nil || isTransient(err) {
			s.Errorf("after the inner fn %s, the outer Transact returned %v; want an error that is not retried", how, err)
		}
		s.wantRolledBack(exactlyOnceClaim(inner), inner)
		s.wantRolledBack(exactlyOnceClaim(outer), outer)
	}
	s.wantCanceledInnerRolledBack()
}

func heldInnerKeyIsAllOrNothing(s *suite) {
	outer, inner := newID(), newID()
	s.whileTransactionOpen(exactlyOnceClaim(inner), inner, func() {
		var res driver.TransactResult
		var innerErr error
		err := s.transactAround(outer, func(ctx context.Context) {
			res, innerErr = s.transactOn(s.d, ctx, exactlyOnceClaim(inner), s.failIfCalled)
		})

		switch {
		case innerErr == nil && err == nil && res.Claim.Decision == driver.DecisionInFlight:
			s.wantEffects(outer, 2)
		case errors.Is(innerErr, driver.ErrConflict) && errors.Is(err, driver.ErrConflict):
			s.wantRolledBack(exactlyOnceClaim(outer), outer)
		default:
			s.Errorf("the inner Transact returned %v, %v, and the outer one %v; want InFlight and a commit, or ErrConflict twice",
				res.Claim.Decision, innerErr, err)
		}
	})
	s.wantEffects(inner, 1)
}

func outerFailureRollsBackInner(s *suite) {
	outer, inner := newID(), newID()
	failure := errors.New("outer fn failed")
	_, err := s.transactOn(s.d, s.ctx, exactlyOnceClaim(outer), func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		q := exactlyOnceClaim(inner)
		if _, err := s.transactOn(s.d, ctx, q, s.effectFunc(q, inner)); err != nil {
			s.Errorf("the inner Transact returned %v", err)
		}
		return driver.CompleteParams{}, failure
	})
	if err != failure { //nolint:errorlint // the error must be unchanged
		s.Errorf("Transact returned %v, want fn's error unchanged", err)
	}
	s.wantRolledBack(exactlyOnceClaim(inner), inner)
	s.wantRolledBack(exactlyOnceClaim(outer), outer)
}

func innerTransactionReplays(s *suite) {
	outer, inner := newID(), newID()
	q := exactlyOnceClaim(inner)
	s.transact(q, s.effectFunc(q, inner))
	p := exactlyOnceClaim(outer)
	s.transact(p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		res, err := s.transactOn(s.d, ctx, withNewToken(q), s.failIfCalled)
		if err != nil || res.Claim.Decision != driver.DecisionCompleted {
			s.Errorf("the inner Transact returned %v, %v; want Completed", res.Claim.Decision, err)
		}
		return s.effectFunc(p, outer)(ctx, c)
	})
	s.wantEffects(outer, 1)
	s.wantEffects(inner, 1)
}

func claimInTxIsRefusedOrSeparate(s *suite) {
	id := newID()
	inside := s.claimParams()
	_, err := s.transactOn(s.d, s.ctx, exactlyOnceClaim(id), func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		var res driver.ClaimResult
		var err error
		s.wantNoLockWait("the claim inside", func() { res, err = s.d.Claim(ctx, inside) })
		switch {
		case s.caps.SingleWriter && !errors.Is(err, driver.ErrNested):
			s.Errorf("the claim inside returned %v, want ErrNested", err)
		case !s.caps.SingleWriter && (err != nil || res.Decision != driver.DecisionClaimed):
			s.Errorf("the claim inside returned %v, %v; want Claimed", res.Decision, err)
		case !s.caps.SingleWriter:
			s.wantDecision(driver.DecisionInFlight, withNewToken(inside))
		}
		return driver.CompleteParams{}, errRollBack
	})
	if err == nil {
		s.Errorf("Transact returned no error, although fn failed")
	}
	if !s.caps.SingleWriter {
		s.wantDecision(driver.DecisionInFlight, withNewToken(inside))
		s.wantCompletionToSurviveRollback(inside)
	}
}

// wantCompletionToSurviveRollback calls Complete with a transaction's context, rolls the
// transaction back, and checks that the outcome is still stored.
func (s *suite) wantCompletionToSurviveRollback(p driver.ClaimParams) {
	s.inTransaction(s.ctx, newID(), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, longDuration)
		defer cancel()
		if _, err := s.d.Complete(ctx, completeParams(p)); err != nil {
			s.Errorf("the completion inside returned %v", err)
		}
		return errRolledBack
	})
	s.wantDecision(driver.DecisionCompleted, withNewToken(p))
}
