package conformance

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
)

var rollbackCases = []testCase{
	{
		"rollback/failure-rolls-everything-back",
		"If the function passed to Transact fails, its writes and the claim are rolled back, and Transact returns its error unchanged.",
		needs{declaresExactlyOnce}, failureRollsBack,
	},
	{
		"rollback/panic-rolls-everything-back",
		"If the function passed to Transact panics, its writes and the claim are rolled back, and the panic reaches the caller.",
		needs{declaresExactlyOnce}, panicRollsBack,
	},
	{
		"rollback/goexit-rolls-everything-back",
		"If the function passed to Transact calls runtime.Goexit, its writes and the claim are rolled back, and the calling goroutine exits.",
		needs{declaresExactlyOnce}, goexitRollsBack,
	},
	{
		"rollback/failed-completion-rolls-everything-back",
		"Transact never commits a function's writes without its outcome, even if the function returns CompleteParams with the wrong " +
			"Token, and if those parameters fail Validate, Transact rolls back and returns ErrInvalid.",
		needs{declaresExactlyOnce}, failedCompletionRollsBack,
	},
	{
		"rollback/cancellation-rolls-everything-back",
		"If the context is canceled and the function returns the context's error, Transact rolls back the function's writes and the claim " +
			"and returns that error, and a retry can commit.",
		needs{declaresExactlyOnce}, cancellationRollsBack,
	},
	{
		"rollback/late-cancellation-commits-all-or-nothing",
		"If the context is canceled just after the function succeeds, Transact either commits the writes and outcome and returns nil or " +
			"ErrUnknown, or commits neither and returns an error.",
		needs{declaresExactlyOnce}, lateCancelIsAllOrNothing,
	},
	{
		"rollback/cut-connection-commits-all-or-nothing",
		"If the connection breaks while the function is running and Transact is retried with the same token, the function's " +
			"writes are committed exactly once.",
		needs{declaresExactlyOnce, harnessHasInterrupt}, brokenConnectionCommitsOnce,
	},
	{
		"rollback/cut-commit-is-told-as-it-is",
		"If the connection breaks during the commit, Transact returns nil only if the transaction committed, and an error other than " +
			"ErrUnknown only if it didn't.",
		needs{declaresExactlyOnce, harnessHasInterrupt}, brokenCommitReportsTrueStatus,
	},
	{
		"rollback/earlier-record-stays",
		"If Transact claims a previously released key and then rolls back, the record keeps its Generation and Attempt.",
		needs{declaresExactlyOnce, declaresLeases}, rollbackKeepsEarlierRecord,
	},
	{
		"rollback/cancelled-before-it-begins",
		"Given a context that's already canceled, Transact returns an error that wraps context.Canceled, without calling the function or " +
			"storing a record.",
		needs{declaresExactlyOnce}, cancelledTransactSkipsFunc,
	},
}

// wantRolledBack checks that the transaction left neither an effect nor a record, and that the next
// one runs.
func (s *suite) wantRolledBack(p driver.ClaimParams, id string) {
	s.wantEffects(id, 0)
	if c := s.wantCommit(p, id); c.Attempt != 1 || c.TookOver {
		s.Errorf("the next claim has attempt %d, TookOver %v; want attempt 1 of a key without a record", c.Attempt, c.TookOver)
	}
}

// failingTransactFunc returns a fn that writes the effect and then calls end.
func (s *suite) failingTransactFunc(id string, end func() error) driver.TransactFunc {
	return func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		if err := s.h.Effect(ctx, id); err != nil {
			s.Errorf("Effect returned %v", err)
		}
		return driver.CompleteParams{}, end()
	}
}

func failureRollsBack(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	failure := errors.New("fn failed")
	_, err := s.transactOn(s.d, s.ctx, p, s.failingTransactFunc(id, func() error { return failure }))
	if err != failure { //nolint:errorlint // the error must be unchanged
		s.Errorf("Transact returned %v, want fn's error unchanged", err)
	}
	s.wantRolledBack(p, id)
}

func panicRollsBack(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	value := new(int)
	func() {
		defer func() {
			if v := recover(); v != value {
				s.Errorf("Transact panicked with %v, want the value of fn's panic", v)
			}
		}()
		_, err := s.transactOn(s.d, s.ctx, p, s.failingTransactFunc(id, func() error { panic(value) }))
		s.Errorf("Transact returned %v after a panic", err)
	}()
	s.wantRolledBack(p, id)
}

func goexitRollsBack(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer s.recoverPanic()
		_, err := s.transactOn(s.d, s.ctx, p, s.failingTransactFunc(id, func() error {
			runtime.Goexit()
			return nil
		}))
		s.Errorf("Transact returned %v after Goexit", err)
	}()
	<-ended
	s.wantRolledBack(p, id)
}

func failedCompletionRollsBack(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	_, err := s.transactOn(s.d, s.ctx, p, s.failingTransactFunc(id, func() error { return nil })) // fn returns invalid CompleteParams
	if !errors.Is(err, driver.ErrInvalid) {
		s.Errorf("Transact returned %v, want ErrInvalid", err)
	}
	s.wantRolledBack(p, id)
	s.wantLostCompletionToBeAllOrNothing()
}

// wantLostCompletionToBeAllOrNothing has fn return a completion with another token. Since it's
// valid, only the store can reject it, and a driver that stores the outcome after the commit finds
// out too late. A driver may also use the claim's token instead, and succeed.
func (s *suite) wantLostCompletionToBeAllOrNothing() {
	id := newID()
	p := exactlyOnceClaim(id)
	_, err := s.transactOn(s.d, s.ctx, p, s.effectFunc(withNewToken(p), id))
	s.wantAllOrNothing("with a completion for another token", p, id, err)
}

// wantAllOrNothing checks that p's transaction committed both its effect and its outcome, or
// neither, and that err, the error from Transact, is consistent with what happened.
func (s *suite) wantAllOrNothing(when string, p driver.ClaimParams, id string, err error) {
	effects, effectsErr := s.h.Effects(s.ctx, id)
	switch {
	case effectsErr != nil:
		s.Fatalf("Effects returned %v", effectsErr)
	case err == nil && effects != 1:
		s.Fatalf("%s, Transact succeeded, but %d effects were committed; want 1, or the commit's error", when, effects)
	case err != nil && !errors.Is(err, driver.ErrUnknown) && effects != 0:
		s.Fatalf("%s, Transact returned %v, but its effect was committed; store the outcome before the commit, and return "+
			"ErrUnknown if the commit may have succeeded", when, err)
	}

	retry := s.transactUntilFinal(s.d, p, s.effectFunc(p, id)).Claim.Decision
	if retry != driver.DecisionCompleted && retry != driver.DecisionClaimed {
		s.Fatalf("%s, Transact returned %v, and a retry returned %v; want Completed or Claimed", when, err, retry)
	}
	s.wantEffects(id, 1)
}

func cancellationRollsBack(s *suite) {
	for range 3 {
		id := newID()
		p := exactlyOnceClaim(id)
		ctx, cancel := context.WithCancel(s.ctx)
		_, err := s.transactOn(s.d, ctx, p, s.failingTransactFunc(id, func() error {
			cancel()
			return ctx.Err()
		}))
		if !errors.Is(err, context.Canceled) {
			s.Errorf("Transact returned %v, want context.Canceled", err)
		}
		s.wantRolledBack(p, id)
	}
}

// lateCancelIsAllOrNothing cancels the context a little later in each round, until Transact
// finishes first. Some rounds therefore cancel it between the completion and the commit, which a
// timer would rarely hit.
func lateCancelIsAllOrNothing(s *suite) {
	const maxChecks = 64 // a driver that polls its context may never finish first
	for checks := range maxChecks {
		if canceled := s.cancelAfterChecks(checks); !canceled {
			return
		}
	}
}

// cancelAfterChecks runs a transaction and cancels its context once the driver checks it the given
// number of times after fn returns. It reports whether that happened before Transact returned.
func (s *suite) cancelAfterChecks(checks int) (canceled bool) {
	id := newID()
	p := exactlyOnceClaim(id)
	ctx := newCountdownContext(s.ctx)
	defer ctx.cancel()
	_, err := s.transactOn(s.d, ctx, p, func(txCtx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		defer ctx.cancelAfter(checks)
		return s.effectFunc(p, id)(txCtx, c)
	})
	canceled = ctx.Context.Err() != nil

	s.wantAllOrNothing("with the context canceled after fn returned", p, id, err)
	return canceled
}

func brokenConnectionCommitsOnce(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	_, err := s.transactOn(s.d, s.ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := s.effectFunc(p, id)(ctx, c)
		s.h.Interrupt(s, s.d)
		return done, err
	})
	if err == nil {
		s.wantEffects(id, 1)
	}
	s.transactUntilFinal(s.d, p, s.effectFunc(p, id))
	s.wantEffects(id, 1)
}

// brokenCommitReportsTrueStatus breaks the connection during the commit, a little later in each
// round. Because a commit can take any time, later rounds then search for the moment at which it
// takes effect, and cut the connection around that moment.
func brokenCommitReportsTrueStatus(s *suite) {
	const rounds, step = 24, 100 * time.Microsecond
	for round := range rounds {
		s.cutCommitAfter(time.Duration(round) * step)
	}

	delay := rounds * step / 2
	for range rounds {
		if s.cutCommitAfter(delay) {
			delay = delay * 2 / 3
		} else {
			delay = delay*3/2 + step
		}
		delay = min(delay, s.shortDuration())
	}
}

// cutCommitAfter breaks the connection the given time after fn returns, and reports whether the
// transaction committed. It finds out by starting another transaction for the key, whose claim
// can't be granted while the commit may still take effect.
func (s *suite) cutCommitAfter(delay time.Duration) (committed bool) {
	id := newID()
	p := exactlyOnceClaim(id)
	var cut sync.WaitGroup // stays empty if the transaction can't begin, on a connection that an earlier round broke
	_, err := s.transactOn(s.d, s.ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := s.effectFunc(p, id)(ctx, c)
		cut.Go(func() {
			defer s.recoverPanic()
			time.Sleep(delay + s.tieBreak)
			s.h.Interrupt(s, s.d)
		})
		return done, err
	})
	cut.Wait()

	stranger := withNewToken(p)
	committed = s.transactUntilFinal(s.d, stranger, s.effectFunc(stranger, id)).Claim.Decision == driver.DecisionCompleted
	switch {
	case err == nil && !committed:
		s.Errorf("with the connection cut after %v, Transact succeeded, but the transaction was rolled back", delay)
	case err != nil && !errors.Is(err, driver.ErrUnknown) && committed:
		s.Errorf("with the connection cut after %v, Transact returned %v, but the transaction was committed", delay, err)
	}
	s.wantEffects(id, 1)
	return committed
}

func rollbackKeepsEarlierRecord(s *suite) {
	id := newID()
	p := s.claimParams()
	p.Key = key(id)
	first := s.wantGranted(p)
	s.release(p)
	in := exactlyOnceClaim(id)
	for range 2 {
		_, err := s.transactOn(s.d, s.ctx, withNewToken(in), s.failingTransactFunc(id, func() error { return errors.New("fn failed") }))
		if err == nil {
			s.Errorf("Transact returned no error, although fn failed")
		}
	}
	if c := s.wantCommit(in, id); c.Generation != first.Generation || c.Attempt != 2 || c.Fence <= first.Fence {
		s.Errorf("generation %d, attempt %d, fence %d; want %d, 2, above %d",
			c.Generation, c.Attempt, c.Fence, first.Generation, first.Fence)
	}
}

func cancelledTransactSkipsFunc(s *suite) {
	id := newID()
	p := exactlyOnceClaim(id)
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	if _, err := s.transactOn(s.d, ctx, p, s.failIfCalled); !errors.Is(err, context.Canceled) {
		s.Errorf("Transact returned %v, want context.Canceled", err)
	}
	s.wantRolledBack(p, id)
}
