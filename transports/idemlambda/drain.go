package idemlambda

import (
	"context"
	"sync"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/core"
)

// drainer drains operations when a handler's last running invocation ends. Lambda can't freeze the
// process before that, and if every invocation drained, each would also wait for the jobs of all
// later ones.
type drainer struct {
	operations []*idem.Operation

	// withJobs maps the engine of each operation that may have running jobs to the *latestJob there.
	// An operation shares its engine with its copies.
	withJobs sync.Map

	mu        sync.Mutex
	running   int                // the number of invocations
	stopDrain context.CancelFunc // stops the latest drain; nil before the first one
}

// latestJob is allocated for each job, so that a drain can tell whether another one began meanwhile.
type latestJob struct{ op *core.Operation }

// noteJob implements [wrap.JobWatcher].
func (d *drainer) noteJob(op *core.Operation) { d.withJobs.Store(op.Engine, &latestJob{op}) }

// nextWithJobs returns any operation that received a job since its last drain, or nil.
func (d *drainer) nextWithJobs() *core.Operation {
	for _, value := range d.withJobs.Range {
		if job, ok := value.(*latestJob); ok {
			return job.op
		}
	}
	return nil
}

// begin records the start of an invocation, which takes over the duty to drain.
func (d *drainer) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running++
	if d.stopDrain != nil {
		d.stopDrain()
	}
}

// end records the end of an invocation, and drains the operations if no other invocation is
// running.
func (d *drainer) end(invocation context.Context) {
	needed, stop := context.WithCancel(context.WithoutCancel(invocation))
	defer stop()
	if !d.leave(stop) {
		return
	}

	ctx := needed
	if deadline, ok := invocation.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(needed, deadline.Add(-responseTime))
		defer cancel()
	}
	drain := func(op *core.Operation) {
		if needed.Err() != nil {
			return
		}
		latest, _ := d.withJobs.Load(op.Engine)
		err := op.Drain(ctx)
		if needed.Err() != nil {
			return
		}
		d.withJobs.CompareAndDelete(op.Engine, latest)
		if err != nil {
			op.Logger().ErrorContext(invocation, "idemlambda: an outcome may not be stored", "error", err)
		}
	}

	for _, op := range d.operations {
		drain(core.Of(op))
	}
	// A job can enqueue another one on an operation that was already drained.
	for op := d.nextWithJobs(); op != nil && needed.Err() == nil; op = d.nextWithJobs() {
		drain(op)
	}
}

// leave reports whether the invocation was the last one. If so, the next invocation calls
// stopDrain.
func (d *drainer) leave(stopDrain context.CancelFunc) (last bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running--
	if d.running > 0 {
		return false
	}
	d.stopDrain = stopDrain
	return true
}
