package admission_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/internal/engine/admission"
)

// runFunction tells the gate about a function that takes d.
func (g *gate) runFunction(d time.Duration) {
	defer g.EndRun(g.BeginRun())
	time.Sleep(d)
}

func TestWaitLeavesTimeForTheLongestRecentFunction(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		earlier        func(*gate)
		deadline, want time.Duration
	}{
		"no function":    {func(*gate) {}, 7 * slow, 5 * slow},
		"close deadline": {func(*gate) {}, 2 * slow, slow},
		"long and short": {func(g *gate) { g.runFunction(3 * slow); g.runFunction(0) }, 7 * slow, 2 * slow},
		"a minute later": {func(g *gate) { g.runFunction(3 * slow); time.Sleep(time.Minute); g.runFunction(slow) }, 7 * slow, 4 * slow},
		"none has ended": {func(g *gate) { g.BeginRun() }, 7 * slow, slow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withGate(t, func(t *testing.T, g *gate) {
				t.Helper()
				row.earlier(g)
				g.take(restingLimit)
				g.wantRefusalAfter(within(t, row.deadline), t, 0, row.want)
			})
		})
	}
}

func TestLongFunctionCountsUnlessAPauseMayHaveHeldItUp(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		beginsInBurst bool
		takes, want   time.Duration
	}{
		"running when a burst begins": {false, 3 * slow, burstWait},
		"beginning in a burst":        {true, 3 * slow, burstWait - 3*slow},
		"outlasting a burst":          {false, 11 * slow, slow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withGate(t, func(t *testing.T, g *gate) {
				t.Helper()
				g.runFunction(0)
				began := g.BeginRun()
				time.Sleep(time.Millisecond)
				slots := g.take(restingLimit)
				g.wantRoom(t, 0) // the burst begins when a call finds no room
				if row.beginsInBurst {
					began = g.BeginRun()
				}
				time.Sleep(row.takes)
				g.EndRun(began)
				free(slots, admission.NoReply)

				g.take(restingLimit)
				g.wantRefusalAfter(within(t, 10*slow), t, 0, row.want)
			})
		})
	}
}

func TestFirstFunctionCountsEvenIfItEndsInABurst(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(restingLimit)
		g.wantRoom(t, 0)
		g.runFunction(3 * slow)
		g.wantRefusalAfter(within(t, 10*slow), t, 0, burstWait-3*slow)
	})
}
