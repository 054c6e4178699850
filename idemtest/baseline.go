package idemtest

import (
	"slices"
	"testing"
)

// runBaseline makes the call without faults, which finds its points and the writes that each
// schedule must make.
//
// If the test watches SQL, it makes the call twice and returns the second run. State that survives
// a schedule is the most common mistake in such a test, and it would otherwise fail every subtest
// with a message that blames the handler.
func (c *config) runBaseline(tb testing.TB) *world {
	tb.Helper()

	first := c.runSchedule(tb, faultSchedule{})
	if !first.sql.watched || c.hung.Load() || len(first.processes) == 1 { // with only one process, the very first call failed a check
		return first
	}

	second := c.runSchedule(tb, faultSchedule{})
	switch {
	case second.missedItsPool(first):
		second.problems[0] = problem{
			"the handler used its process's pool in the first run, but not in the second",
			"Create the request, the handler, and its ORM from scratch in the build function. A request's body can be read only once, " +
				"and a constructor that uses sync.Once keeps the first process's pool, which is closed.",
		}
	case len(first.problems) > 0:
		return first
	case len(second.problems) > 0:
		second.problems[0] = problem{
			"the first run passed, but in the second, " + second.problems[0].description,
			"Have the function that you pass to WithStore clear idem's table and restore your own tables, because it runs before each schedule.",
		}
	}

	c.baseline, c.knownStatements = second, orderStatements(second.processes[0].sql.sent)
	return second
}

// missedItsPool reports whether w failed in a new way after its first process sent no statements
// through its pool, although the earlier run's did.
func (w *world) missedItsPool(earlier *world) bool {
	if len(w.problems) == 0 || slices.Contains(earlier.problems, w.problems[0]) {
		return false
	}
	p := w.processes[0]
	replayed := p.reachedStore() && !w.anyKeyClaimed // the store wasn't empty, so the handler didn't run
	return len(p.sql.sent) == 0 && len(earlier.processes[0].sql.sent) > 0 && !replayed
}
