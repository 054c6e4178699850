package idemtest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// problem is a mistake that a check has found, with its usual remedy.
type problem struct{ description, remedy string }

// timeoutProblem returns the problem to report if the call in p has not returned within hangTimeout.
func (p *Process) timeoutProblem() problem {
	p.world.mu.Lock()
	defer p.world.mu.Unlock()

	remedy := "Look for a lock that a frozen process still holds. Create mutexes in the function that builds the service."
	if len(p.pointCounts) == 0 {
		remedy = "It has not reached the store of its process. Does a server or an operation of an earlier process handle it? " +
			"Create them anew in the function that builds the service. " + remedy
	}
	return problem{"the call has not returned within a minute", remedy}
}

func (w *world) addProblem(p problem) {
	w.update(func() {
		if !w.finished && !slices.Contains(w.problems, p) {
			w.problems = append(w.problems, p)
		}
	})
}

// checkBaselineRun checks the response a of the run without faults. The call must end as the test expects and must claim a key;
// otherwise the test could pass without testing anything.
func (w *world) checkBaselineRun(a response) {
	switch {
	case len(w.problems) > 0:
	case a.status != statusSucceeded && !w.wantFailure:
		w.addProblem(problem{"the call fails with " + quoteIfControlChars(a.text), "If it is meant to fail, pass idemtest.WantFailure."})
	case a.status == statusSucceeded && w.wantFailure:
		w.addProblem(problem{"the call succeeds", "Leave out idemtest.WantFailure."})
	case !w.anyKeyClaimed:
		w.addProblem(problem{"the call has claimed no key", "Create the operation on Process.Store, and return an empty store from WithStore."})
	}
}

// checkResponse checks the response a of p and the effects so far, at the moment when the client gets a.
func (w *world) checkResponse(p *Process, a response) {
	for _, e := range w.declaredEffects() {
		if n := w.countNotUndone(e); n > 1 && !e.mayRepeat && e.undoes == "" {
			w.addProblem(problem{fmt.Sprintf("%s happened %d times", e.name, n), w.remedyForRepeated(e)})
			return
		}
	}

	if w.firstResult != "" && a.text != w.firstResult && !w.isErrorOfSecondFault(p, a) {
		w.addProblem(problem{
			"a replay differs from the first result",
			"Compute the whole result inside the function, keep it in fields that the codec stores, and fingerprint only what a retry repeats.",
		})
	}
	if a.status != statusSucceeded {
		return
	}
	w.firstResult = a.text

	for _, e := range w.declaredEffects() {
		switch {
		case e.optional || e.prerequisites != nil || e.undoes != "" || w.countNotUndone(e) > 0:
		case w.countOccurrences(e.name) > 0:
			w.addProblem(problem{
				"the call succeeded, but " + e.name + " was undone",
				"Undo only after a failure that is registered with idem.Replayable or idem.ReplayableSentinel. " +
					"After any other, the retry takes the effect for done.",
			})
		default:
			w.addProblem(problem{"the call succeeded without " + e.name, w.remedyForMissing()})
		}
	}
}

// isErrorOfSecondFault reports whether p asks its client to retry after the second fault has made one of its requests fail. Such a
// response is not a replay. The response to the retry is one.
func (w *world) isErrorOfSecondFault(p *Process, a response) bool {
	failsRequest := slices.Contains([]Fault{Outage, Timeout, LostReply}, w.schedule.second.fault)
	return failsRequest && p == w.recoveryProcess && a.status == statusRetry
}

func (w *world) remedyForMissing() string {
	const remedy = "Call the effect inside the function, wait for it, and return its error. ErrInProgress and ErrOutcomeUnknown are not successes."
	if w.stepReplayed {
		return "Does the name of a step mean the same in each run? Name it by the ID of its item, never by a position. " + remedy
	}
	return remedy
}

const writeInTransactionRemedy = "Write in the transaction of the call: pass on the context that the function got, and use idemsql.Tx or idempgx.Tx."

func (w *world) remedyForRepeated(e *Effect) string {
	switch {
	case e.transactional && w.usedTransaction:
		return writeInTransactionRemedy
	case e.keyed:
		return "Send the same key in each run: use Attempt.StepKey, and take the key of the call from the request."
	case e.prerequisites != nil:
		return "What follows a commit can run again. Send Attempt.StepKey to a service that recognises it, or declare the effect with MayRepeat."
	case w.usedTransaction:
		return "A rollback does not undo a call of another service. Make it with idem.Later, and send Attempt.StepKey to a service that recognises it."
	case w.schedule.first.fault == Pause || w.schedule.second.fault == Pause:
		return "Only the other service can refuse the late request of a paused process: send it Attempt.StepKey or Attempt.Fence."
	}
	return "A function or step runs again if it ends between its effect and its record. " +
		"Send Attempt.StepKey to a service that recognises it, or use AtMostOnce and repeat nothing yourself."
}

// checkFinalState checks the effects and the last response at the end of a schedule. effectsBeforeRetry is the number of effects
// that had happened before the client's first retry.
func (w *world) checkFinalState(last response, effectsBeforeRetry int) {
	if len(w.problems) > 0 {
		return
	}
	if last.status == statusRetry && w.isBrokerDelivery {
		w.addProblem(problem{
			fmt.Sprintf("the message is retried for ever: %d deliveries have not ended it", maxRetries+1),
			"Return idem.Permanent for a failure that no retry mends, and let the function continue after what an earlier run has done.",
		})
		return
	}
	if last.status == statusRetry && !w.wantFailure {
		w.addProblem(problem{
			fmt.Sprintf("the key is stuck: %d retries have not ended the call", maxRetries),
			"Let the function continue after what an earlier run has done, and fingerprint only what a retry repeats. " +
				"If your client gets a stored failure from a server, let it return an *idem.ReplayedError.",
		})
		return
	}
	onlyLater := w.laterJobScheduled && !w.resumableInputStored // Resume can finish only the jobs, not the call that stored them
	if w.schedule.resumeBeforeRetry && !onlyLater && effectsBeforeRetry > 0 && len(w.occurrences) > effectsBeforeRetry {
		w.addProblem(problem{"Resume has not finished the call", "Put what the function needs into its input, or save it with idem.WithResumeValues."})
	}

	w.checkFallbackPath()
	if last.status != statusUnknown {
		w.checkDependentEffects()
	}

	end := End{Succeeded: last.status == statusSucceeded, Unknown: last.status == statusUnknown, Effects: map[string]int{}}
	for _, e := range w.declaredEffects() {
		end.Effects[e.name] = w.countOccurrences(e.name)
		if w.countNotUndone(e) < 0 {
			w.addProblem(problem{e.name + " was undone more often than it happened", "Undo only what has happened, and send Attempt.StepKey."})
		}
	}
	if !end.Succeeded && !end.Unknown {
		for _, p := range w.leftoverEffectProblems() {
			w.addProblem(p)
		}
	}

	for _, check := range w.checks {
		if err := check(end); err != nil {
			w.addProblem(problem{err.Error(), w.remedyForFailedUserCheck()})
		}
	}
}

// leftoverEffectProblems returns a problem for each effect that must not remain if the call has failed permanently.
func (w *world) leftoverEffectProblems() (problems []problem) {
	for _, e := range w.declaredEffects() {
		if w.countNotUndone(e) > 0 && !e.mayRemain && e.undoes == "" {
			problems = append(problems, problem{
				"the call failed for good, but " + e.name + " has happened",
				"Return transient errors as they are, or wrap them with %w; in an HTTP handler, use idemhttp.HandlerFunc. " +
					"Before a permanent failure, undo the effect, or declare it with MayRemain.",
			})
		}
	}
	return problems
}

func (w *world) remedyForFailedUserCheck() string {
	if w.usedTransaction {
		return "Has a write survived its rollback? " + writeInTransactionRemedy
	}
	return ""
}

func (w *world) declaredEffects() []*Effect {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.SortedFunc(maps.Values(w.effects), func(a, b *Effect) int { return strings.Compare(a.name, b.name) })
}

// countOccurrences returns how often an effect has happened. The caller must hold w.mu, unless no process is running.
func (w *world) countOccurrences(name string) (n int) {
	for _, o := range w.occurrences {
		if o.Name == name {
			n++
		}
	}
	return n
}

// countNotUndone returns how often an effect has happened without being undone.
func (w *world) countNotUndone(e *Effect) int {
	n := w.countOccurrences(e.name)
	for _, other := range w.declaredEffects() {
		if other.undoes == e.name {
			n -= w.countOccurrences(other.name)
		}
	}
	return n
}

// failureReport returns the first problem with the timeline, or "". Later problems are mostly its consequences.
func (w *world) failureReport() string {
	if len(w.problems) == 0 {
		return ""
	}
	first := w.problems[0]
	return strings.TrimSpace(first.description + "\n  " + strings.Join(w.timeline, "\n  ") + "\n" + first.remedy)
}

func truncateForLog(text string) string {
	const longest = 200
	if len(text) > longest {
		text = strings.ToValidUTF8(text[:longest], "") + "..."
	}
	return quoteIfControlChars(text)
}

func quoteIfControlChars(text string) string {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return strconv.Quote(text)
	}
	return text
}
