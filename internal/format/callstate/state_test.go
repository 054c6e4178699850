package callstate_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

func TestEachStoredCombinationHasOnePhaseAndReason(t *testing.T) {
	t.Parallel()
	const generation, attempt = 1 << 50, 3
	waited := func(attempt int) string {
		return withNote("web-1", callstate.Note{Wait: callstate.Wait{Next: time.Hour, Attempt: attempt}})
	}
	claimed := func(owner string, leaseLeft time.Duration) driver.Record {
		return driver.Record{State: driver.StateClaimed, Owner: owner, LeaseLeft: leaseLeft}
	}
	released := func(owner string, g driver.Guarantee) driver.Record {
		return driver.Record{State: driver.StateReleased, Owner: owner, Guarantee: g}
	}
	uncertain := func(owner string) driver.Record {
		return driver.Record{State: driver.StateUncertain, Owner: owner, OnLapse: driver.Uncertain}
	}
	atMostOnce := uncertain(withWindow("web-1", 30*time.Second))
	atMostOnce.Guarantee = driver.AtMostOnce

	for name, row := range map[string]struct {
		record driver.Record
		phase  callstate.Phase
		reason callstate.Reason
	}{
		"no record":            {driver.Record{}, callstate.Absent, callstate.NoReason},
		"a run":                {claimed("web-1", time.Second), callstate.Running, callstate.RunsFunction},
		"a run after a wait":   {claimed(waited(attempt), time.Second), callstate.Running, callstate.RunsFunction},
		"placing a hold":       {claimed(windowHold(generation, "web-1"), time.Second), callstate.Running, callstate.UpdatesRecord},
		"making a call due":    {claimed(runNow("web-1"), time.Second), callstate.Running, callstate.UpdatesRecord},
		"a new job":            {claimed(callstate.Job.Owner(), time.Second), callstate.Postponed, callstate.NoReason},
		"an expired lease":     {claimed("web-1", 0), callstate.Pending, callstate.Crashed},
		"a failure":            {released("", driver.AtLeastOnce), callstate.Pending, callstate.Released},
		"an outdated wait":     {released(waited(attempt-1), driver.AtLeastOnce), callstate.Pending, callstate.Released},
		"a wait":               {released(waited(attempt), driver.AtLeastOnce), callstate.Waiting, callstate.WaitsForProvider},
		"a released hold":      {released(lookupHold(generation, waited(attempt)), driver.AtMostOnce), callstate.Pending, callstate.FoundNotRun},
		"an unknown outcome":   {uncertain("web-1"), callstate.Held, callstate.NeedsFinding},
		"a hold that gave up":  {uncertain(windowHold(generation, waited(attempt))), callstate.Held, callstate.NeedsFinding},
		"a hold that asks":     {uncertain(lookupHold(generation, "web-1")), callstate.Held, callstate.StillAsking},
		"a hold that waits":    {uncertain(lookupHold(generation, waited(attempt))), callstate.Held, callstate.WaitsForProvider},
		"a late run's crash":   {uncertain(withWindow("web-1", time.Hour)), callstate.Held, callstate.LateRunInterrupted},
		"a lease as a window":  {atMostOnce, callstate.Held, callstate.NeedsFinding},
		"an outcome":           {driver.Record{State: driver.StateCompleted}, callstate.Settled, callstate.HasOutcome},
		"an outcome's remains": {driver.Record{State: driver.StateExpired}, callstate.Settled, callstate.OutcomeExpired},
	} {
		row.record.Generation, row.record.Attempt = generation, attempt
		got := callstate.Of(&row.record)
		if got.Phase != row.phase || got.Reason != row.reason {
			t.Errorf("%s: got the phase %q and the reason %q, want %q and %q", name, got.Phase, got.Reason, row.phase, row.reason)
		}
		if want := time.UnixMicro(generation).Add(time.Hour); row.reason == callstate.WaitsForProvider && !got.NextAsk().Equal(want) {
			t.Errorf("%s: the next run is at %v, want %v", name, got.NextAsk(), want)
		}
	}
}
