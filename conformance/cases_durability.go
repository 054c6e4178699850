package conformance

import (
	"bytes"
	"time"

	"github.com/idem-go/idem/driver"
)

// Each case reopens the store right after the write that it tests, because a later write might
// flush an earlier one.
var durabilityCases = []testCase{
	{
		"durability/claim-survives-reopening",
		"If a store that isn't Ephemeral is reopened after a claim was granted, other claims of that key return DecisionInFlight.",
		needs{declaresLeases, isDurable, harnessHasReopen}, claimSurvivesReopening,
	},
	{
		"durability/outcome-survives-reopening",
		"If a store that isn't Ephemeral is reopened after Complete, claims of that key return DecisionCompleted with the outcome.",
		needs{declaresLeases, isDurable, harnessHasReopen}, outcomeSurvivesReopening,
	},
}

// outlastsRestart is a lease or retention that leaves Harness.Reopen time to restart a server.
const outlastsRestart = time.Hour

// reopen replaces the suite's driver with one that knows only what the store kept.
func (s *suite) reopen() {
	s.d = requireDriver(s, "Reopen", s.h.Reopen(s, s.d))
}

func claimSurvivesReopening(s *suite) {
	p := s.claimParams()
	p.Lease = outlastsRestart
	s.wantGranted(p)

	s.reopen()
	s.wantDecision(driver.DecisionInFlight, withNewToken(p))
}

func outcomeSurvivesReopening(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	c := completeParams(p)
	c.Retention = outlastsRestart
	s.complete(c)

	s.reopen()
	if res := s.wantDecision(driver.DecisionCompleted, withNewToken(p)); !bytes.Equal(res.Outcome, c.Outcome) {
		s.Errorf("the outcome is %q, want %q", res.Outcome, c.Outcome)
	}
}
