package conformance

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

var schedulingCases = []testCase{
	{
		"scheduling/commit-makes-the-key-unfinished",
		"When a transaction calls Schedule for a new key, directly or in a nested Transact call, Schedule returns DecisionClaimed, " +
			"Unfinished lists the key only after the outermost commit, and the key's first claim is attempt 1.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, isScheduler}, scheduleTakesEffectAtCommit,
	},
	{
		"scheduling/rollback-stores-nothing",
		"If a transaction calls Schedule, directly or in a nested Transact call, and then rolls back, Unfinished doesn't list the key, " +
			"and its next claim is granted without TookOver.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, isScheduler}, rollbackSchedulesNothing,
	},
	{
		"scheduling/keeps-an-outcome-and-an-input",
		"With SameInput set, Schedule returns DecisionCompleted if the key is completed, or DecisionInFlight if it already has a " +
			"different Input, and in both cases the record stays unchanged and the transaction can still commit.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, declaresFirstInput, isScheduler}, scheduleKeepsRecords,
	},
	{
		"scheduling/needs-a-transaction",
		"Outside a transaction, Schedule returns ErrInvalid and doesn't schedule the key.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, isScheduler}, scheduleNeedsTransaction,
	},
	{
		"scheduling/savepoint-undoes-only-its-own-keys",
		"When a nested Transact call rolls back, the keys that its function passed to Schedule are discarded, but any that another " +
			"goroutine scheduled in the outer transaction in the meantime are kept.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, isScheduler, hasSavepoints}, savepointUndoesItsOwnKeys,
	},
}

var errRolledBack = errors.New("the function has failed")

// schedule calls Schedule, and checks its decision.
func (s *suite) schedule(ctx context.Context, p driver.ClaimParams, want driver.Decision) {
	d, _ := driver.As[driver.Scheduler](s.d)
	p.SameInput = s.caps.Features.Has(driver.FeatureFirstInput)
	if res, err := d.Schedule(ctx, p); err != nil || res.Decision != want {
		s.Errorf("Schedule of the key %q returned %v, %v, want %v", p.Key.ID, res.Decision, err, want)
	}
}

// inTransaction calls f in a transaction. The transaction commits unless f returns errRolledBack.
func (s *suite) inTransaction(ctx context.Context, id string, f func(ctx context.Context) error) {
	p := exactlyOnceClaim(id)
	res, err := s.transactOn(s.d, ctx, p, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		return completeParams(p), f(ctx)
	})
	if err != nil && !errors.Is(err, errRolledBack) || err == nil && res.Claim.Decision != driver.DecisionClaimed {
		s.Errorf("the transaction of the key %q returned %v, %v", id, res.Claim.Decision, err)
	}
}

func scheduleTakesEffectAtCommit(s *suite) {
	p := resumableClaim("scheduled", time.Hour)
	s.inTransaction(s.ctx, "outer", func(ctx context.Context) error {
		s.schedule(ctx, p, driver.DecisionClaimed)
		s.scheduleInNestedCall(ctx)
		if !s.caps.SingleWriter { // a SingleWriter store may have only one connection, which the transaction holds
			s.wantUnfinished("before the commit")
		}
		return nil
	})
	s.waitForExpiry(0)
	s.wantUnfinished("after the commit", "nested", "scheduled")

	if res := s.wantGranted(withNewToken(p)); res.Attempt != 1 {
		s.Errorf("the first claim is attempt %d, want 1", res.Attempt)
	}
	s.wantAwkwardKeysScheduled()
}

// scheduleInNestedCall schedules the key "nested" in a call that joins ctx's transaction and
// succeeds.
func (s *suite) scheduleInNestedCall(ctx context.Context) {
	s.inTransaction(ctx, "inner", func(ctx context.Context) error {
		s.schedule(ctx, resumableClaim("nested", time.Hour), driver.DecisionClaimed)
		return nil
	})
}

func rollbackSchedulesNothing(s *suite) {
	p := resumableClaim("scheduled", time.Hour)
	s.inTransaction(s.ctx, "outer", func(ctx context.Context) error {
		s.schedule(ctx, p, driver.DecisionClaimed)
		s.scheduleInNestedCall(ctx)
		return errRolledBack
	})
	s.waitForExpiry(0)
	s.wantUnfinished("after the rollback")

	if res := s.wantGranted(withNewToken(p)); res.TookOver {
		s.Errorf("the claim after the rollback returned TookOver true, want false")
	}
}

func scheduleKeepsRecords(s *suite) {
	done, waiting, twice := resumableClaim("done", time.Hour), resumableClaim("waiting", time.Hour), resumableClaim("twice", time.Hour)
	s.wantGranted(done)
	s.complete(completeParams(done))
	s.wantGranted(waiting)
	s.releaseWithUnfinished(waiting, true)

	withOtherInput := func(p driver.ClaimParams) driver.ClaimParams {
		p = withNewToken(p)
		p.Input = []byte("another input")
		return p
	}
	s.inTransaction(s.ctx, "outer", func(ctx context.Context) error {
		s.schedule(ctx, withNewToken(done), driver.DecisionCompleted)
		s.schedule(ctx, withOtherInput(waiting), driver.DecisionInFlight)
		s.schedule(ctx, twice, driver.DecisionClaimed)
		s.schedule(ctx, withOtherInput(twice), driver.DecisionInFlight)
		return nil
	})
	s.waitForExpiry(0)
	s.wantUnfinished("after the commit", "twice", "waiting")
	s.wantDecision(driver.DecisionCompleted, withNewToken(done))
}

func scheduleNeedsTransaction(s *suite) {
	d, _ := driver.As[driver.Scheduler](s.d)
	if _, err := d.Schedule(s.ctx, resumableClaim("scheduled", time.Hour)); !errors.Is(err, driver.ErrInvalid) {
		s.Errorf("Schedule returned %v, want ErrInvalid", err)
	}
	s.waitForExpiry(0)
	s.wantUnfinished("after the call")
}

func savepointUndoesItsOwnKeys(s *suite) {
	s.inTransaction(s.ctx, "outer", func(outer context.Context) error {
		scheduled := make(chan struct{})
		s.inTransaction(outer, "inner", func(inner context.Context) error {
			s.schedule(inner, resumableClaim("inside", time.Hour), driver.DecisionClaimed)
			go func() {
				defer close(scheduled)
				defer s.recoverPanic()
				s.schedule(outer, resumableClaim("beside", time.Hour), driver.DecisionClaimed)
			}()
			select {
			case <-scheduled:
			case <-time.After(s.shortDuration()): // a driver may make the goroutine wait until the savepoint ends
			}
			return errRolledBack
		})
		select {
		case <-scheduled:
		case <-time.After(s.hangTimeout()):
			s.Errorf("Schedule did not return after the savepoint ended")
		}
		return nil
	})
	s.waitForExpiry(0)
	s.wantUnfinished("after the commit", "beside")
}
