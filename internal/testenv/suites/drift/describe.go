package drift

import (
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
)

// These functions describe an answer without what depends on the clock, and without the fields that
// package driver does not define for it.

func describeClaim(res driver.ClaimResult) string {
	text := fmt.Sprintf("%v, own %v, first %v, attempt %d, fingerprint %q, %v, format %d",
		res.Decision, res.Own, res.Fence == res.Generation, res.Attempt, res.Fingerprint, res.OnLapse, res.Format)

	if res.OnlyNew {
		text += fmt.Sprintf(", only new, %v under %v", res.State, res.Guarantee)
	}

	switch res.Decision {
	case driver.DecisionClaimed:
		return text + fmt.Sprintf(", took over %v, steps kept %v, input %q, lease %v", res.TookOver, res.StepsKept, res.Input, roughly(res.LeaseLeft))
	case driver.DecisionInFlight:
		return text + fmt.Sprintf(", owner %q, input %q, lease %v", res.Owner, res.Input, roughly(res.LeaseLeft))
	case driver.DecisionUncertain:
		return text + fmt.Sprintf(", owner %q, input %q, life %v", res.Owner, res.Input, roughly(res.LifeLeft))
	case driver.DecisionCompleted:
		return text + fmt.Sprintf(", owner %q, outcome %q, life %v", res.Owner, res.Outcome, roughly(res.LifeLeft))
	default:
		return text + fmt.Sprintf(", life %v", roughly(res.LifeLeft))
	}
}

func describeCompletion(res driver.CompleteResult) string {
	return fmt.Sprintf("already %v, life %v", res.Already, roughly(res.LifeLeft))
}

func describeResolution(res driver.ResolveResult) string {
	if res.Applied {
		return "applied"
	}
	return fmt.Sprintf("not applied to %v, lease %v", res.State, roughly(res.LeaseLeft))
}

func describeRecord(r driver.Record) string {
	return fmt.Sprintf("%v, %v, %v, first %v, attempt %d, owner %q, fingerprint %q, outcome %q, format %d, lease %v, life %v, unfinished %v",
		r.State, r.Guarantee, r.OnLapse, r.Fence == r.Generation, r.Attempt, r.Owner, r.Fingerprint, r.Outcome, r.Format,
		roughly(r.LeaseLeft), roughly(r.LifeLeft), r.Unfinished)
}

func describeUnfinished(keys []driver.UnfinishedKey) string {
	texts := make([]string, len(keys))
	for i, k := range keys {
		texts[i] = fmt.Sprintf("%s, input %q, resolved %v, lapsed %v", describeRecord(k.Record), k.Input, k.Resolved, k.Lapsed)
	}
	return fmt.Sprint(texts)
}

// roughly removes the time that a program has taken from a duration.
func roughly(d time.Duration) time.Duration { return d.Round(time.Hour) }
