package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func overdue(s *saga, actions ...action) *saga {
	return s.with(idem.WithRerunWindow(time.Hour)).do(actions...).wait(2 * time.Hour)
}

// A hold allows a run after the rerun window, which is safe only if an operator accounted for all
// earlier runs.
func TestNotRunPlacesAHoldOnlyOnACallThatContinuesFromASettledStep(t *testing.T) {
	t.Parallel()
	settled := func(s *saga) *saga { return s.resumable(reserve, pay).settle() }
	for name, c := range map[string]struct {
		stage    func(s *saga) *saga
		limit    func(*driver.Capabilities)
		wantHold bool
	}{
		"settled":                 {stage: settled, wantHold: true},
		"settled and unknown":     {stage: func(s *saga) *saga { return settled(s).giveUp() }, wantHold: true},
		"not settled":             {stage: func(s *saga) *saga { return s.resumable(reserve, pay) }},
		"ran again":               {stage: func(s *saga) *saga { return settled(s).resumable(reserve, pay, timeOut) }},
		"ended":                   {stage: func(s *saga) *saga { return settled(s).end() }},
		"AtMostOnce":              {stage: func(s *saga) *saga { return s.atMostOnce().do(reserve, pay).settle() }},
		"store without any holds": {stage: settled, limit: func(c *driver.Capabilities) { c.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := c.stage(newSaga(t))
			err := admin.New(&staged{fullStore: s.store, limit: c.limit}, ignore).Correct(t.Context(), s.record(), admin.FoundNotRun(), why)
			seen, inspectErr := s.store.Inspect(t.Context(), driver.InspectParams{Key: s.record().Stored})
			if got := seen.Record.Owner; err != nil || inspectErr != nil || callstate.ParseOwner(got).IsHold() != c.wantHold {
				t.Errorf("%s: got the owner %q and %v, want a hold: %t", name, got, err, c.wantHold)
			}
		})
	}
}

func TestStepWhoseOutcomeIsBeingReplacedDoesNotCountAsSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).resumable(reserve, pay).settle().giveUp()
		f := admin.FoundStepFailure("pay", "declined", "the card was declined")
		f.Replace = true
		cutOff := admin.New(&spy.Driver{Store: s.store.(*idemmemory.Store), CompleteHook: spy.Fails}, ignore)
		d := &staged{fullStore: s.store, before: beforeThe[driver.InspectParams](2, func() { // which reads the step
			testenv.WantMessage(t, cutOff.ResolveStep(t.Context(), s.record(), f, why), "may not have been recorded")
		})}

		testenv.Must(t, s.operationOn(d).Resolve(t.Context(), "k", idem.NotRun(), inPayOut))
		if got := s.record().Owner; callstate.ParseOwner(got).IsHold() {
			t.Errorf("got the owner %q, want no hold", got)
		}
	})
}

func TestReleasedCallCannotBeResolvedEvenAfterItsStepWasSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).do(reserve, pay).settle()
		testenv.WantMessage(t, s.operationOn(s.store).Resolve(t.Context(), "k", idem.NotRun(), inPayOut), "free for a retry")
	})
}

func TestOverdueCallIsNotHeldByAChangeThatCannotBeMade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := overdue(newSaga(t), timeOut)
		before := s.record()
		readOnly := &struct {
			driver.Driver
			driver.Inspector
		}{&staged{fullStore: s.store, limit: lacking(driver.FeatureCorrect)}, s.store}

		if err := s.with().operationOn(readOnly).Resolve(t.Context(), "k", idem.NotRun(), inPayOut); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("got %v, want %v", err, errors.ErrUnsupported)
		}
		testenv.Must(t, s.record().CheckUnchanged(before))
	})
}

func TestOverdueCallThatIsSettledMeanwhileIsReportedAsChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := overdue(newSaga(t), timeOut)
		tools := admin.New(&staged{fullStore: s.store, before: beforeThe[driver.ResolveParams](1, func() { s.end() })}, ignore)
		wantRefusal(t, tools.Resolve(t.Context(), s.record(), admin.FoundNotRun(), why), admin.ErrChanged, "the record changed")
	})
}

// Replacing a step's outcome frees the step for a moment.
func TestStepsOutcomeIsReplacedOnlyWhileNoCallCanRun(t *testing.T) {
	t.Parallel()
	replace := func(s *saga, d driver.Driver) error {
		f := admin.FoundStepFailure("pay", "declined", "the card was declined")
		f.Replace = true
		return admin.New(d, ignore).ResolveStep(s.t.Context(), s.record(), f, why)
	}

	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).resumable(reserve, pay).settle()
		testenv.Must(t, replace(s, &staged{fullStore: s.store, before: func(_ context.Context, params any) error {
			if p, ok := params.(driver.ClaimParams); ok && p.Key != s.key && s.record().Status != admin.Unknown {
				t.Errorf("the step is free while its call is %s", s.record().Status)
			}
			return nil
		}}))
	})

	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).resumable(reserve, pay).settle()
		before := s.giveUp().record()
		testenv.Must(t, replace(s, s.store))
		if got := s.record().Fence; got != before.Fence {
			t.Errorf("the call's fence went from %d to %d, although it couldn't run anyway", before.Fence, got)
		}
	})

	synctest.Test(t, func(t *testing.T) {
		s := overdue(newSaga(t), reserve, pay)
		before := s.record()
		if got := s.settle().record().Fence; got != before.Fence {
			t.Errorf("the call's fence went from %d to %d, although no outcome was replaced", before.Fence, got)
		}

		cannotHold := &staged{fullStore: s.store, before: func(_ context.Context, params any) error {
			if p, ok := params.(driver.ResolveParams); ok && p.Key == s.key {
				return errCut
			}
			return nil
		}}
		if err, got := replace(s, cannotHold), s.record().SettledStep.Outcome; !errors.Is(err, errCut) || got.Failure != "" {
			t.Errorf("got %v and the outcome %+v, want the store's error and the first outcome", err, got)
		}

		testenv.Must(t, replace(s, s.store))
		if s.record().SettledStep.Outcome.Failure == "" {
			t.Error("the outcome wasn't replaced")
		}
		s.with(idem.WithRerunWindow(24 * time.Hour)).do(func(context.Context) error {
			t.Error("a call with a longer window ran")
			return nil
		})
	})
}
