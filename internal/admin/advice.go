package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
)

// The console, the command, and their refusals all take their advice from [adviceRules], because two texts that each
// look right can send an operator back and forth, and one of the two ways may pay again.

// Action is something that an operator can do to a record. Each tool has its own name for it.
type Action uint8

// These are the actions.
const (
	AskNow         Action = iota + 1 // [Store.Retry] for a call that then asks its provider
	RunNow                           // [Store.Retry] for any other call
	Resend                           // [Store.Retry] for a dead letter
	RecordStep                       // [Store.ResolveStep], followed by Continue
	Continue                         // [FoundSettled]
	NotRun                           // [FoundNotRun]
	EndCall                          // an outcome for a call that has work left
	RecordOutcome                    // any other [Store.Resolve]
	ReplaceOutcome                   // [Store.Correct]
	FindStep                         // [Store.InterruptedSteps], which changes nothing
)

// Commands has the command for each action.
var Commands = map[Action]string{
	AskNow:         "idem retry",
	RunNow:         "idem retry",
	Resend:         "idem retry",
	RecordStep:     "idem resolve --step",
	Continue:       "idem resolve --continue",
	NotRun:         "idem resolve --not-run",
	EndCall:        "idem resolve, without --step",
	RecordOutcome:  "idem resolve",
	ReplaceOutcome: "idem resolve --replace",
	FindStep:       "idem show --interrupted",
}

// Evidence is what an operator learned from a provider. It's a set, so that one [Remedy] can cover several answers.
type Evidence uint8

// These are a provider's final answers. A request that it's still processing has none.
const (
	TookEffect Evidence = 1 << iota
	WasDeclined
	NeverArrived

	anyAnswer = TookEffect | WasDeclined | NeverArrived
)

// Remedy is an action that's safe for a record, given the evidence.
type Remedy struct {
	Needs  Evidence // any one of these, or 0 if it's safe without asking the provider
	Action Action

	format string // a lowercase clause, with a %s for the action's name
}

// Advice says what a record's state means, and what to do about it. No answer from a provider has two remedies.
type Advice struct {
	Meaning  string // lowercase clauses that semicolons separate
	Remedies []Remedy
}

// Recommends reports whether any of the remedies is this action.
func (a Advice) Recommends(action Action) bool {
	return slices.ContainsFunc(a.Remedies, func(r Remedy) bool { return r.Action == action })
}

// Explain returns the meaning and the remedies as lowercase clauses that semicolons separate. names has a tool's name for
// each action.
func (a Advice) Explain(names map[Action]string) string {
	clauses := make([]string, 0, 1+len(a.Remedies))
	clauses = append(clauses, a.Meaning)
	for _, r := range a.Remedies {
		clauses = append(clauses, fmt.Sprintf(r.format, names[r.Action]))
	}
	return strings.Join(clauses, "; ")
}

// Advise returns the advice for a record from [Store.Show], without a search for its interrupted steps.
func (r Record) Advise() Advice { return advise(&situation{Record: r}) }

// AdviseAfterSearch is like [Record.Advise], but more precise. interrupted comes from [Store.InterruptedSteps].
func (r Record) AdviseAfterSearch(interrupted []string) Advice {
	return advise(&situation{Record: r, interrupted: interrupted, wasSearched: true})
}

// situation is all that a tool knows about a record.
type situation struct {
	Record

	interrupted []string
	wasSearched bool
}

func (s *situation) hasSeveralOpenSteps() bool {
	return len(s.OpenLookups) > 1 || len(s.interrupted) > 1
}

func advise(s *situation) Advice {
	for _, rule := range adviceRules {
		if rule.when(s) {
			return Advice{Meaning: rule.meaning(s), Remedies: rule.remedies}
		}
	}
	return Advice{Meaning: statusMeanings[s.Status]}
}

// finishByHand follows any advice to end a call that has work left.
const finishByHand = "that skips the rest of the function, such as saving the order, so finish that work yourself"

var (
	askNow = Remedy{0, AskNow, "to ask now, use %s"}
	runNow = Remedy{0, RunNow, "to run it now, use %s"}

	recordStep    = Remedy{TookEffect | WasDeclined, RecordStep, "if the step took effect or was declined, record that with %s, and continue the call"}
	rerunStep     = Remedy{NeverArrived, NotRun, "if the provider never received the request, use %s"}
	recordOutcome = Remedy{anyAnswer, RecordOutcome, "check whether it took effect, then use %s"}

	endCall     = Remedy{TookEffect, EndCall, "if it took effect, record the call's result with %s; " + finishByHand}
	endAfterAny = Remedy{TookEffect, EndCall, "if any of them took effect, record the call's true outcome with %s; " + finishByHand}
	rerunRest   = Remedy{WasDeclined | NeverArrived, NotRun, "if nothing took effect apart from the finished steps, use %s"}

	// rerunUnseen replaces rerunStep unless a search showed that only one step was interrupted, because "not run" repeats them all.
	rerunUnseen = Remedy{NeverArrived, NotRun, rerunRest.format}
)

// adviceRules has a rule for each state that needs more than [statusMeanings]. The first that applies decides.
var adviceRules = []struct {
	when     func(*situation) bool
	meaning  func(*situation) string
	remedies []Remedy
}{
	{
		func(s *situation) bool { return s.LostResponse() && s.Committed() }, (*situation).ExplainLostResponse,
		[]Remedy{{TookEffect, ReplaceOutcome, "to give retries the response, use %s"}},
	},
	{
		(*situation).LostResponse, (*situation).ExplainLostResponse,
		[]Remedy{{anyAnswer, ReplaceOutcome, recordOutcome.format}},
	},
	{
		func(s *situation) bool { return s.CommittedWithoutResult() && s.Status.Ended() }, (*situation).ExplainCommit,
		[]Remedy{{TookEffect, ReplaceOutcome, "to give retries the result, use %s"}},
	},
	{
		(*situation).CommittedWithoutResult, (*situation).ExplainCommit,
		[]Remedy{{TookEffect, RecordOutcome, "to give retries the result, use %s"}},
	},
	{func(s *situation) bool { return s.ExplainCommit() != "" }, (*situation).ExplainCommit, nil},
	{func(s *situation) bool { return s.RolledBack }, says(rolledBackMeaning), nil},

	// Recording the open step's success would free the new step, which may be the same payment.
	{
		func(s *situation) bool { return s.HeldBack != nil && s.hasSeveralOpenSteps() }, explainHeldBack,
		[]Remedy{endAfterAny, rerunRest},
	},
	{
		func(s *situation) bool { return s.HeldBack != nil }, explainHeldBack,
		[]Remedy{endCall, {WasDeclined, RecordStep, "if it was declined, record that with %s, and continue the call"}, rerunUnseen},
	},

	{
		func(s *situation) bool { return s.HasLookup && s.hasJustSettledStep() }, says(settledLookupMeaning),
		[]Remedy{{0, Continue, "to continue now, use %s"}},
	},
	{func(s *situation) bool { return s.Wait != nil && (s.AwaitsRunNow() || !s.CanRunNow()) }, (*situation).explainWait, nil},
	{func(s *situation) bool { return s.Wait != nil && s.AsksIfRunNow() }, (*situation).explainWait, []Remedy{askNow}},
	{func(s *situation) bool { return s.Wait != nil }, (*situation).explainWait, []Remedy{runNow}},
	{
		func(s *situation) bool { return s.IsAsking && s.hasSeveralOpenSteps() }, says(askingMeaning + "; " + severalStepsMeaning),
		[]Remedy{askNow, endAfterAny, rerunRest},
	},
	{func(s *situation) bool { return s.IsAsking }, says(askingMeaning), []Remedy{askNow, recordStep, rerunUnseen}},
	{func(s *situation) bool { return s.CanRunNow() && !s.AwaitsRunNow() }, says(statusMeanings[Unfinished]), []Remedy{runNow}},

	{
		func(s *situation) bool { return s.Call != nil && s.Call.DeadLetter }, says("this job is a dead letter"),
		[]Remedy{{0, Resend, "resend it with %s"}},
	},
	{func(s *situation) bool { return s.Function() != "" && s.Status == Failed }, says("this job is a dead letter whose input was not kept"), nil},

	{
		func(s *situation) bool { return s.Status == Unknown && len(s.interrupted) > 1 }, says(severalStepsMeaning),
		[]Remedy{endAfterAny, rerunRest},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && len(s.interrupted) == 1 }, says(stoppedMeaning),
		[]Remedy{recordStep, rerunStep},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && s.wasSearched && s.CheckSettled(nil) == nil }, says(settledMeaning),
		[]Remedy{{0, Continue, "to let the function act on that outcome, use %s"}},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && s.wasSearched && s.SettledStep != nil }, says(settledMeaning + "; " + unusableAdvice),
		[]Remedy{{TookEffect, EndCall, "if a later step took effect, record the call's result with %s; " + finishByHand}, rerunRest},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && s.wasSearched && s.MayBeSaga() }, explainUnknown,
		[]Remedy{endCall, rerunRest},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && s.SettledStep != nil }, says(settledMeaning + "; " + unusableAdvice),
		[]Remedy{{0, FindStep, "check with %s and your provider that no later step took effect"}, {NeverArrived, Continue, "then continue with %s"}},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && len(s.Steps) > 0 }, says(stoppedMeaning),
		[]Remedy{{0, FindStep, "find the step with %s"}, recordStep, rerunUnseen},
	},
	{
		func(s *situation) bool { return s.Status == Unknown && s.Input != nil }, explainUnknown,
		[]Remedy{
			{0, FindStep, "if %s names a step, settle only that step, and otherwise record the whole call's outcome, but " + finishByHand},
			recordStep, rerunUnseen,
		},
	},
	{func(s *situation) bool { return s.Status == Unknown }, explainUnknown, []Remedy{recordOutcome}},

	{func(s *situation) bool {
		return s.Status == Released && (s.Guarantee == driver.AtMostOnce || s.isWindowHold)
	}, explainFoundNotRun, nil},
}

func says(meaning string) func(*situation) string { return func(*situation) string { return meaning } }
