package admin

import "fmt"

// These texts are the meanings in [adviceRules].

const (
	rolledBackMeaning    = "duplicates receive the failure; the run's transaction was rolled back, which doesn't undo any work outside it"
	settledMeaning       = "an operator recorded the last finished step"
	unusableAdvice       = "correct that step if the function couldn't use its outcome"
	settledLookupMeaning = "an operator recorded the last step; the function acts on that outcome in its next run, even if no one continues the call"
	severalStepsMeaning  = "the function stopped in several steps, so none of them can be settled; ask the provider about each one"

	stoppedMeaning = "the function stopped partway; the provider may have forgotten the idempotency key, " +
		"so ask it about something permanent, such as the order"
	askingMeaning = "the function may have taken effect, and idem is still asking its provider; " +
		"the call may settle itself or send its request again, so note its fence before you check with the provider"
	forgottenMeaning = "the function may have run, but no outcome was recorded; the provider may have forgotten the idempotency key, " +
		"so finding nothing under that key proves nothing; search by something permanent, such as the order"
)

// A record doesn't always show that its function has a rerun window, so the meanings have to allow for one.
const unlessTooLate = ", unless it has a rerun window that ended"

var statusMeanings = map[Status]string{
	Unknown: "the function may have run, but no outcome was recorded; callers receive an error until you record what happened",
	Stuck: "the lease expired, usually after a crash, and the run may have taken effect; " +
		"the next call runs the function again" + unlessTooLate,
	Unfinished: "the function started but has not finished; Operation.Resume or the next call finishes it" + unlessTooLate,
	Damaged:    "the record cannot be read",
	Running:    "a call is running the function now",
	Waiting:    "Operation.Resume runs this job until it succeeds",
	Succeeded:  "duplicates receive the result",
	Failed:     "duplicates receive the failure, but the run may have taken effect first, especially before a timeout or a 5xx",
	Completed:  "duplicates receive the outcome; only your program can tell whether it is a result or a failure",
	Expired:    "the function already ran and won't run again, but its outcome is no longer kept",
	Released:   "the last run has no stored outcome but may have taken effect; the next call runs the function" + unlessTooLate,
}

func explainUnknown(s *situation) string {
	if s.MayBeForgottenByProvider() {
		return forgottenMeaning
	}
	return statusMeanings[Unknown]
}

func explainFoundNotRun(s *situation) string {
	effect := "no effect"
	if len(s.Steps) > 0 {
		effect += " apart from its finished steps"
	}
	return "your code or an operator determined that the last run had " + effect + "; the next call runs the function"
}

func explainHeldBack(s *situation) string {
	ask := fmt.Sprintf("step %q", s.HeldBack.OpenStep)
	if len(s.OpenLookups) > 1 {
		ask = "every open step"
	}
	return fmt.Sprintf("%s can't begin, because an earlier run left step %q open, and the function no longer reaches that step first; "+
		"the call finishes by itself if you restore the earlier code, or give separate payments their own contexts from idem.Independent; "+
		"otherwise, note the fence, ask the provider about %s, and wait for its final answer", s.HeldBack.newStep(), s.HeldBack.OpenStep, ask)
}
