package histories

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// linearizabilityResult is porcupine's verdict on a history.
type linearizabilityResult struct {
	result porcupine.CheckResult
	model  porcupine.Model
	info   porcupine.LinearizationInfo
}

// checkTimeout limits the search for a valid order of one history's calls.
const checkTimeout = time.Minute

// check looks for an order of the calls that the model allows.
func (h *history) check(m model) linearizabilityResult {
	base := h.firstFence()
	nondeterministic := porcupine.NondeterministicModel{
		Init: func() []any { return []any{recordState{}} },
		Step: func(s, input, output any) (next []any) {
			for _, one := range m.step(s.(recordState), input.(call), output.(callResult)) { //nolint:forcetypeassert // porcupine returns our values
				next = append(next, one)
			}
			return next
		},
		DescribeOperation: func(input, output any) string {
			c := input.(call)                                                        //nolint:forcetypeassert // porcupine returns our values
			return c.String() + " → " + output.(callResult).describe(c.method, base) //nolint:forcetypeassert // porcupine returns our values
		},
		DescribeState: func(s any) string { return s.(recordState).String() }, //nolint:forcetypeassert // porcupine returns our values
	}
	o := linearizabilityResult{model: nondeterministic.ToModel()}
	var end time.Duration // when the last call with a response ended; one without may take effect later
	for _, c := range h.calls {
		if end = max(end, c.start); c.end != unboundedTime {
			end = max(end, c.end)
		}
	}
	operations := make([]porcupine.Operation, len(h.calls))
	for i, c := range h.calls {
		operations[i] = porcupine.Operation{
			ClientId: c.client, Input: c, Call: int64(c.start), Output: h.results[i], Return: int64(min(c.end, end+time.Second)),
		}
	}
	operations = slices.Concat(operations, h.firstRequestsOfLostRenewals(operations))
	o.result, o.info = porcupine.CheckOperationsVerbose(o.model, operations, checkTimeout)
	return o
}

var errRenewalResent = errors.New("the renewal may have been sent again")

// firstRequestsOfLostRenewals returns a second operation, without a response, for each renewal that
// returned ErrLost. A driver that resends a renewal can extend the lease, and then find that the
// key was taken over before its second request. The renewal's own operation still has to be true.
func (h *history) firstRequestsOfLostRenewals(operations []porcupine.Operation) (requests []porcupine.Operation) {
	for i, c := range h.calls {
		if c.method == methodRenew && h.results[i].lost {
			request := operations[i]
			request.Output = callResult{err: errRenewalResent}
			requests = append(requests, request)
		}
	}
	return requests
}

// firstFence returns the first nonzero fence in the history's results, or 0.
func (h *history) firstFence() int64 {
	for _, result := range h.results {
		if result.claim.Fence != 0 {
			return result.claim.Fence
		}
	}
	return 0
}

func (s recordState) String() string {
	if s.status == 0 {
		return "no record"
	}
	return fmt.Sprintf("%v by %c, attempt %d, fence %d", s.status, s.token, s.attempt, s.fence)
}

// timeline formats the history for a failure report. It lists all calls by start time, followed by
// the longest sequence of them that breaks no rule.
func (h *history) timeline(o linearizabilityResult) string {
	type line struct {
		call

		text string
	}
	lines := make([]line, len(h.calls))
	for i, c := range h.calls {
		to := "?"
		if c.end != unboundedTime {
			to = millis(c.end)
		}
		lines[i] = line{c, fmt.Sprintf("%9s … %9s ms  client %d on handle %d: %v → %s",
			millis(c.start), to, c.client, c.handleIndex, c, h.results[i].describe(c.method, h.firstFence()))}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.start - b.start) })
	var b strings.Builder
	_, _ = fmt.Fprintf(&b, "key %q; %d was subtracted from all fences; rerun with -histories.count=1 -histories.seed=%d\n",
		h.key.ID, h.firstFence(), h.seed)
	for _, l := range lines {
		b.WriteString(l.text + "\n")
	}
	var longest []porcupine.Operation
	for _, orders := range o.info.PartialLinearizationsOperations() {
		for _, one := range orders {
			if len(one) > len(longest) {
				longest = one
			}
		}
	}
	b.WriteString("the longest order of calls that the rules allow:\n")
	for _, one := range longest {
		b.WriteString("  " + o.model.DescribeOperation(one.Input, one.Output) + "\n")
	}
	b.WriteString("After that, the rules allow none of the other calls.")
	return b.String()
}

func millis(d time.Duration) string { return fmt.Sprintf("%.3f", float64(d)/float64(time.Millisecond)) }
