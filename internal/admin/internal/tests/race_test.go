package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRecordThatChangesDuringAChangeIsLeftAlone(t *testing.T) {
	t.Parallel()
	type hook = func(int, func()) func(context.Context, any) error
	beforeRead, beforeWrite := beforeThe[driver.InspectParams], beforeThe[driver.ResolveParams]
	runEnds := func(s *saga, run driver.ClaimParams) { finishAs(s.t, s.store, run, nil) }
	for name, c := range map[string]struct {
		before hook
		n      int
		change func(s *saga, run driver.ClaimParams)
		want   error
		says   string
	}{
		"ended before the first read":  {beforeRead, 1, runEnds, admin.ErrChanged, "the record changed since you last saw it (its last run ended"},
		"ended before the second read": {beforeRead, 2, runEnds, admin.ErrChanged, "the record changed"},
		"settled":                      {beforeWrite, 1, func(s *saga, _ driver.ClaimParams) { s.end() }, admin.ErrChanged, "the record changed"},
		"deleted": {
			beforeWrite, 1, func(s *saga, _ driver.ClaimParams) { testenv.Must(s.t, s.tools.Forget(s.t.Context(), s.record(), why)) },
			admin.ErrNotFound, "no record found",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSaga(t)
				run := claimKey(t, s.store, s.key, unrepeatable)
				seen := s.wait(time.Hour).record()
				tools := admin.New(&staged{fullStore: s.store, before: c.before(c.n, func() { c.change(s, run) })}, ignore)
				wantRefusal(t, tools.Resolve(t.Context(), seen, admin.FoundNotRun(), why), c.want, c.says)
			})
		})
	}
}

func TestRetryOfAJobThatJustBeganIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).later(timeOut)
		tools := admin.New(&staged{fullStore: s.store, before: beforeThe[driver.ResolveParams](1, func() { claimKey(t, s.store, s.key, rerunnable) })}, ignore)
		wantRefusal(t, tools.Retry(t.Context(), s.record(), why), admin.ErrChanged, "the record changed")
	})
}

func TestFindingIsRefusedIfTheCallRanOrEndedSinceItWasInspected(t *testing.T) {
	t.Parallel()
	windowed := rerunnable
	windowed.Owner = callstate.Owner{Description: "host", Window: time.Minute}.String()
	release := func(s *saga, run driver.ClaimParams) {
		testenv.Must(s.t, testenv.ErrorOf(s.store.Release(s.t.Context(), driver.ReleaseParams{Key: run.Key, Token: run.Token, Keep: 24 * time.Hour, KeepOwner: true})))
	}
	runEnds := func(s *saga, run driver.ClaimParams) { finishAs(s.t, s.store, run, nil) }

	for name, c := range map[string]struct {
		run    driver.ClaimParams
		idle   time.Duration // before the record is inspected
		change func(s *saga, run driver.ClaimParams)
	}{
		"a running call ended":  {unrepeatable, 0, runEnds},
		"an unknown call ended": {unrepeatable, time.Hour, runEnds},
		"an overdue call ended": {windowed, time.Hour, release},
		"a stuck call ran again": {rerunnable, time.Hour, func(s *saga, run driver.ClaimParams) {
			run.Token = driver.Token{2}
			testenv.Must(s.t, testenv.ErrorOf(s.store.Claim(s.t.Context(), run)))
			s.wait(time.Hour)
		}},
	} {
		for _, at := range [][]idem.KeyOption{nil, {idem.AtStep("pay")}} {
			synctest.Test(t, func(t *testing.T) {
				s := newSaga(t)
				run := claimKey(t, s.store, s.key, c.run)
				call, err := engine.Inspect(t.Context(), s.store, s.key)
				testenv.Must(t, err)
				release(s, claimKey(t, s.store, steprecord.KeyOf(&call.Record, "pay"), rerunnable))
				op := s.operationOn(s.store)
				correct := func(seen idem.Record) error {
					return op.Correct(t.Context(), "k", idem.Succeeded(true), append(at, inPayOut, idem.IfUnchanged(seen))...)
				}

				seen := inspect(s.wait(c.idle), op)
				c.change(s, run)
				if err := correct(seen); err == nil {
					t.Errorf("%s, with %d more options: the finding was recorded", name, len(at))
				}
				testenv.Must(t, correct(inspect(s, op)))
			})
		}
	}
}

func inspect(s *saga, op *idem.Operation) idem.Record {
	seen, _, err := op.Inspect(s.t.Context(), s.key.ID, inPayOut)
	testenv.Must(s.t, err)
	return seen
}

func TestListedOutcomeIsLeftAloneIfItsRunEndedSince(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).atMostOnce()
		run := claimKey(t, s.store, s.key, unrepeatable)
		time.Sleep(time.Hour)
		for u, err := range s.operationOn(s.store).Unknown(t.Context()) {
			testenv.Must(t, err)
			finishAs(t, s.store, run, nil)
			if resolved, err := u.Resolve(t.Context(), idem.NotRun()); !resolved && err == nil {
				return
			}
		}
		t.Error("want one unknown outcome, which stays unknown")
	})
}

func TestFindingAboutAKeyThatRunsAgainIsRefusedAsInProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).do(timeOut)
		op := s.operationOn(s.store)
		seen := inspect(s, op)
		claimKey(t, s.store, s.key, rerunnable)
		if err := op.Correct(t.Context(), "k", idem.NotRun(), inPayOut, idem.IfUnchanged(seen)); !errors.Is(err, idem.ErrInProgress) {
			t.Errorf("got %v, want %v", err, idem.ErrInProgress)
		}
	})
}

func TestRecordThatJustReplacedADamagedOneIsNotForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).do()
		damagedReads := 2 // the operator's, and the one that checks for a change
		tools := admin.New(&staged{fullStore: s.store, before: func(_ context.Context, params any) error {
			if _, ok := params.(driver.InspectParams); ok && damagedReads > 0 {
				damagedReads--
				return driver.ErrCorrupt
			}
			return nil
		}}, ignore)

		wantRefusal(t, tools.Forget(t.Context(), showKey(t, tools, s.key), why), admin.ErrChanged, "the record changed")
		if got := s.record().Status; got != admin.Succeeded {
			t.Errorf("the record is %s, want it unchanged", got)
		}
	})
}
