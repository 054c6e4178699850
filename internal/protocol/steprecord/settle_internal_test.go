package steprecord

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

func TestDeclineCannotBecomeASuccessUnlessTheLastRunCertainlyBeganBeforeIt(t *testing.T) {
	t.Parallel()
	settledAt := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	step := driver.Record{State: driver.StateCompleted, Attempt: 2, Owner: callstate.SettledStep.Owner(), CompletedAt: settledAt}
	declined := []driver.Step{{Name: ListedName("pay", true), CompletedAt: settledAt}}

	for runBegan, wantRefusal := range map[time.Duration]bool{-time.Millisecond: false, 0: true, time.Millisecond: true} {
		call := driver.Record{State: driver.StateUncertain, ClaimedAt: settledAt.Add(runBegan)}
		s := Settlement{Call: call, Name: "pay", Replace: true}
		if err := s.check(&step, nil, declined, false); (err != nil) != wantRefusal {
			t.Errorf("a run began %v after the decline: got %v, want a refusal: %t", runBegan, err, wantRefusal)
		}
	}
}
