package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestGivingUpMakesTheOutcomeUnknownWithoutFeatureCorrect(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		before, meanwhile driver.ResolveAction // what happens before and after Resume finds the key
		claim, complete   spy.Hook
		done              bool
		err               error
		state             driver.State
	}{
		"unfinished":          {done: true, state: driver.StateUncertain},
		"unknown":             {before: driver.ResolveGiveUp, done: true, state: driver.StateUncertain},
		"finished meanwhile":  {meanwhile: driver.ResolveCompleted, state: driver.StateCompleted},
		"forgotten meanwhile": {meanwhile: driver.ResolveForget, state: driver.StateReleased},
		"outage":              {claim: spy.Fails, err: spy.ErrCut, state: driver.StateReleased},
		"lost claim":          {complete: refusing(driver.ErrLost), state: driver.StateClaimed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				storeJob(t, store)
				if row.before != 0 {
					resolveJob(t, store, row.before)
				}
				found := &driver.UnfinishedKey{Record: jobRecord(t, store), Input: []byte("input")}
				if row.meanwhile != 0 {
					resolveJob(t, store, row.meanwhile)
				}
				store.ClaimHooks = []spy.Hook{row.claim}
				store.CompleteHook = row.complete

				done, err := engine.New(olderDriver{store, driver.FeatureCorrect}, driver.AtLeastOnce, 0).GiveUp(t.Context(), found, &engine.Settings{})
				wantMatch(t, err, row.err)
				wantEqual(t, "done", done, row.done)
				wantEqual(t, "state", jobRecord(t, store).State, row.state)
			})
		})
	}
}

func TestGivingUpMakesTheOutcomeUnknownEvenIfTheRecordCannotBeResolved(t *testing.T) {
	t.Parallel()
	for _, hasResolver := range []bool{false, true} {
		store := spy.New(t)
		found := &driver.UnfinishedKey{Record: storeJob(t, store), Input: []byte("input")}
		var d driver.Driver = minimalDriver{olderDriver{store, driver.FeatureReconcile}}
		if hasResolver {
			d = store
			found.State = 0 // how a driver lists an expired record
		}
		_, err := engine.New(d, driver.AtLeastOnce, 0).GiveUp(t.Context(), found, &engine.Settings{})
		testenv.Must(t, err)
		wantEqual(t, "state", jobRecord(t, store).State, driver.StateUncertain)
	}
}
