package histories

import (
	"errors"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/idem-go/idem/driver"
)

var errNoAnswer = errors.New("no answer")

// told returns a history with these calls. Each begins after the end of the previous one.
func told(calls []call, answers []callResult) *history {
	h := newHistory(0, "key")
	for i, c := range calls {
		c.start, c.end = time.Duration(2*i+1)*time.Minute, time.Duration(2*i+2)*time.Minute
		if answers[i].effectIsUnknown() {
			c.end = unboundedTime
		}
		h.calls, h.results = append(h.calls, c), append(h.results, answers[i])
	}
	return h
}

func TestCallWithoutAnAnswerMayTakeEffectAtAnyLaterMomentOrNever(t *testing.T) {
	t.Parallel()
	claim := func(token byte) call {
		return call{method: methodClaim, token: token, lease: time.Hour, onLapse: driver.TakeOver}
	}
	granted := callResult{claim: driver.ClaimResult{
		Decision: driver.DecisionClaimed, Fence: 7, Generation: 7, Attempt: 1, LeaseLeft: time.Hour,
	}}
	lost, unknown := callResult{lost: true}, callResult{err: errNoAnswer}
	complete := call{method: methodComplete, token: 'a', outcome: "x"}
	release := call{method: methodRelease, token: 'a'}
	replay := callResult{claim: driver.ClaimResult{
		Decision: driver.DecisionCompleted, Fence: 7, Generation: 7, Attempt: 1, Outcome: []byte("x"),
	}}
	inFlight := granted
	inFlight.claim.Decision, inFlight.claim.LeaseLeft = driver.DecisionInFlight, time.Minute
	for what, e := range map[string]struct {
		calls   []call
		answers []callResult
		illegal bool
	}{
		"it is the last call": {
			calls: []call{claim('a'), complete}, answers: []callResult{granted, unknown},
		},
		"it took effect": {
			calls: []call{claim('a'), complete, claim('b')}, answers: []callResult{granted, unknown, replay},
		},
		"it did not take effect": {
			calls: []call{claim('a'), complete, claim('b')}, answers: []callResult{granted, unknown, inFlight},
		},
		"it took effect later": {
			calls:   []call{claim('a'), complete, claim('b'), claim('b')},
			answers: []callResult{granted, unknown, inFlight, replay},
		},
		"it cannot be undone": {
			calls:   []call{claim('a'), complete, claim('b'), claim('b')},
			answers: []callResult{granted, unknown, replay, inFlight}, illegal: true,
		},
		"it cannot take effect before it was sent": {
			calls:   []call{claim('a'), claim('b'), complete},
			answers: []callResult{granted, replay, unknown}, illegal: true,
		},
		"an answer that contradicts it": {
			calls: []call{claim('a'), release, complete}, answers: []callResult{granted, {}, {}}, illegal: true,
		},
		"an answer that follows from it": {
			calls: []call{claim('a'), release, complete}, answers: []callResult{granted, unknown, lost},
		},
	} {
		want := porcupine.Ok
		if e.illegal {
			want = porcupine.Illegal
		}
		if o := told(e.calls, e.answers).check(model{precision: time.Microsecond}); o.result != want {
			t.Errorf("%s: the result is %v, want %v", what, o.result, want)
		}
	}
}

// Token a holds a lease of one minute, which b finds extended, and c then takes over.
func TestLostRenewalMayHaveExtendedOnlyItsOwnLeaseAndOnlyDuringTheCall(t *testing.T) {
	t.Parallel()
	claimAt := func(token byte, at time.Duration) call {
		return call{method: methodClaim, token: token, lease: time.Minute, onLapse: driver.TakeOver, start: at, end: at + time.Second}
	}
	first := driver.ClaimResult{Decision: driver.DecisionClaimed, Fence: 7, Generation: 7, Attempt: 1, LeaseLeft: time.Minute}
	inFlight := first
	inFlight.Decision = driver.DecisionInFlight
	takeover := driver.ClaimResult{Decision: driver.DecisionClaimed, Fence: 8, Generation: 7, Attempt: 2, LeaseLeft: time.Minute, TookOver: true}

	for name, c := range map[string]struct {
		token      byte
		start, end time.Duration
		want       porcupine.CheckResult
	}{
		"it spans the takeover":       {'a', 2 * time.Minute, 10 * time.Minute, porcupine.Ok},
		"it ends before the takeover": {'a', 2 * time.Minute, 4 * time.Minute, porcupine.Illegal},
		"it begins too late":          {'a', 4 * time.Minute, 10 * time.Minute, porcupine.Illegal},
		"it has another token":        {'x', 2 * time.Minute, 10 * time.Minute, porcupine.Illegal},
	} {
		h := newHistory(0, "key")
		renewal := call{method: methodRenew, token: c.token, lease: time.Minute, start: c.start, end: c.end}
		h.calls = []call{claimAt('a', 0), renewal, claimAt('b', 3*time.Minute), claimAt('c', 9*time.Minute)}
		h.results = []callResult{{claim: first}, {lost: true}, {claim: inFlight}, {claim: takeover}}
		if got := h.check(model{precision: time.Microsecond}).result; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
