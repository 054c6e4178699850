package steps

import (
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// storeDetector fails the test when a step failure is about to be stored.
type storeDetector struct {
	Function

	t *testing.T
}

func (d storeDetector) FailingBody(error) Body { //nolint:ireturn // implements Function
	d.t.Fatal("the failure is being stored, want it to be skipped")
	return nil
}

func TestParallelStepDoesNotStoreADroppedFailure(t *testing.T) {
	t.Parallel()
	for name, outerSucceeded := range map[string]bool{"outer step is retried": false, "outer step succeeded": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := Runner{Run: &engine.Run{}, Tracker: &Tracker{}, Function: storeDetector{t: t}, Caps: &driver.Capabilities{}}
			begin := func(parent Path, name string) Path {
				step := Path{Run: r.Run, Names: identity.AppendPart(parent.Names, name)}
				r.Tracker.add(parent, step)
				return step
			}
			outer := begin(Path{Run: r.Run}, "pay")
			r.Tracker.addFailure(&stepFailure{step: begin(outer, "charge"), permanent: true})

			seenByParallelStep := r.Tracker.failuresBefore(begin(Path{Run: r.Run}, "reserve"))
			r.Tracker.dropFailures(outer, outerSucceeded)

			if err := r.storeFailureBeforeNextStep(t.Context(), seenByParallelStep[0]); err != nil {
				t.Errorf("got %v, want the parallel step to begin", err)
			}
		})
	}
}
