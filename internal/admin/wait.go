package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

// Wait describes a call or job whose last run left it with nothing to do but wait for a provider.
type Wait struct {
	NextAsk time.Time // when Resume runs it again
	Since   time.Time // when the provider received or accepted the request, or else when the call began

	// Step names the step that waits, and OtherSteps counts any others. Step is empty if the steps weren't read,
	// or if the wait belongs to a nested call.
	Step       string
	OtherSteps int

	IsAccepted bool // the provider said that it has Step's request; otherwise, Step waits for Provider.SearchLag
}

// waitOf returns nil unless the record is waiting. [Wait.describe] completes the result.
func waitOf(r *driver.Record) *Wait {
	state := callstate.Of(r)
	if state.Reason != callstate.WaitsForProvider || state.Phase == callstate.Waiting && !r.Unfinished {
		return nil
	}
	w := &Wait{NextAsk: state.NextAsk(), Since: time.UnixMicro(r.Generation).UTC()}
	if state.IsWoken() {
		w.NextAsk = earlier(w.NextAsk, r.ClaimedAt)
	}
	return w
}

// waitsForProvider is also true during the run that follows a wait.
func waitsForProvider(r *driver.Record) bool {
	state := callstate.Of(r)
	return state.Phase == callstate.Waiting || r.LeaseLeft > 0 && state.Wait().Covers(r.Attempt-1)
}

// describe prefers a step whose provider hasn't accepted its request, because that one is in doubt.
func (w *Wait) describe(open []OpenLookup) {
	if w == nil || len(open) == 0 {
		return
	}
	step := &open[max(slices.IndexFunc(open, func(l OpenLookup) bool { return l.AcceptedAt.IsZero() }), 0)]
	w.Step, w.OtherSteps, w.IsAccepted = step.Name, len(open)-1, !step.AcceptedAt.IsZero()
	switch {
	case w.IsAccepted:
		w.Since = step.AcceptedAt
	case !step.SentAt.IsZero():
		w.Since = step.SentAt
	}
}

// IsForSearch reports whether the wait is for Provider.SearchLag.
func (w *Wait) IsForSearch() bool { return w != nil && w.Step != "" && !w.IsAccepted }

// Verb says what happens at NextAsk.
func (w *Wait) Verb() string {
	if w.Step == "" {
		return "runs"
	}
	return "asks"
}

// Reason says what the call waits for, as a lowercase clause without a time.
func (w *Wait) Reason() string {
	reason := "a call inside it, or one of its steps, waits for a provider"
	switch {
	case w.IsAccepted:
		reason = fmt.Sprintf("step %q waits for its provider to finish the request", w.Step)
	case w.IsForSearch():
		reason = fmt.Sprintf("step %q waits until a search for its request can be trusted", w.Step)
	}
	if w.OtherSteps > 0 {
		reason += ", and other steps wait too"
	}
	return reason
}

func (r Record) explainWait() string {
	if r.Status == Unknown {
		return "the rerun window ended, but the call may still settle itself; " + r.explainNextAsk()
	}
	return r.explainNextAsk()
}

func (r Record) explainNextAsk() string {
	switch w := r.Wait; {
	case r.AwaitsRunNow():
		return w.Reason() + "; it runs as soon as Resume picks it up"
	case w.Step == "": // a nested call asks on its own schedule
		return fmt.Sprintf("%s; it runs again by %s", w.Reason(), inUTC(w.NextAsk))
	case w.IsForSearch():
		return fmt.Sprintf("%s; that request was sent at %s, and idem asks the provider at %s", w.Reason(), inUTC(w.Since), inUTC(w.NextAsk))
	default:
		return fmt.Sprintf("%s; it has waited since %s, and idem asks again at %s", w.Reason(), inUTC(w.Since), inUTC(w.NextAsk))
	}
}

func inUTC(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

const earlySearchAdvice = "Until then, idem believes only a payment that it finds, and otherwise sends nothing and keeps waiting."

// earlySearchWarning is for an operator who has idem ask now. It returns "" unless that's too early to rule out a request.
func (r Record) earlySearchWarning() string {
	if !r.isTooEarlyToSearch() {
		return ""
	}
	return "A search can't be trusted before " + inUTC(r.Wait.NextAsk) + ". " + earlySearchAdvice
}

func (r Record) isTooEarlyToSearch() bool {
	return r.Wait.IsForSearch() && time.Until(r.Wait.NextAsk) > 0
}

// EarlySearchWarning says how many of the calls can't trust a search yet, or returns "" if all can.
func (s *Summary) EarlySearchWarning() string {
	if s.earlySearches == 0 {
		return ""
	}
	return fmt.Sprintf("For %d of these calls, a search can't be trusted yet, at the latest until %s. %s",
		s.earlySearches, inUTC(s.lastEarlySearchEnd), earlySearchAdvice)
}
