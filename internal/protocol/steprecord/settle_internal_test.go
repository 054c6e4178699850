package steprecord

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

func TestDeclineCannotBecomeASuccessUnlessTheLastRunCertainlyBeganBeforeIt(t *testing.T) {
	t.Parallel()
	store := withoutRecords{}
	settledAt := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	step := driver.Record{State: driver.StateCompleted, Attempt: 2, Owner: callstate.SettledStep.Owner(), CompletedAt: settledAt}
	declined := []driver.Step{{Name: ListedName("pay", true), CompletedAt: settledAt}}

	for runBegan, wantRefusal := range map[time.Duration]bool{-time.Millisecond: false, 0: true, time.Millisecond: true} {
		call := driver.Record{State: driver.StateUncertain, ClaimedAt: settledAt.Add(runBegan)}
		s := Settlement{Call: call, Name: "pay", Replace: true}
		if err := s.checkUnused(t.Context(), store, &step, declined); (err != nil) != wantRefusal {
			t.Errorf("a run began %v after the decline: got %v, want a refusal: %t", runBegan, err, wantRefusal)
		}
	}
}

// withoutRecords is a store in which a call has no last error.
type withoutRecords struct{ driver.Driver }

func (withoutRecords) Capabilities() driver.Capabilities { return driver.Capabilities{} }

func (withoutRecords) Inspect(context.Context, driver.InspectParams) (driver.InspectResult, error) {
	return driver.InspectResult{}, nil
}
