package call

import (
	"testing"

	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

func TestParallelStepDoesNotStoreADroppedFailure(t *testing.T) {
	t.Parallel()
	for name, outerSucceeded := range map[string]bool{"outer step is retried": false, "outer step succeeded": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The operation supports no guarantee, so any attempt to store the failure returns an error.
			op := new(core.Operation)
			r := stepRunner{run: new(engine.Run), call: &Call{Op: op, Config: &op.Defaults}}
			begin := func(parent stepPath, name string) stepPath {
				step := stepPath{run: r.run, names: identity.AppendPart(parent.names, name)}
				r.call.steps.add(parent, step)
				return step
			}
			outer := begin(stepPath{run: r.run}, "pay")
			r.call.steps.addFailure(&stepFailure{step: begin(outer, "charge"), permanent: true})

			seenByParallelStep := r.call.steps.failuresBefore(begin(stepPath{run: r.run}, "reserve"))
			r.call.steps.dropFailures(outer, outerSucceeded)

			if err := r.storeFailureBeforeNextStep(t.Context(), seenByParallelStep[0]); err != nil {
				t.Errorf("got %v, want the parallel step to begin", err)
			}
		})
	}
}
