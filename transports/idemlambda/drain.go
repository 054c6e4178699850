package idemlambda

import (
	"context"
	"sync"

	"github.com/idem-go/idem"
)

// drainer drains operations when a handler's last running invocation ends. Lambda can't freeze the
// process before that, and if every invocation drained, each would also wait for the jobs of all
// later ones.
type drainer struct {
	operations []*idem.Operation

	mu        sync.Mutex
	running   int                // the number of invocations
	stopDrain context.CancelFunc // stops the latest drain; nil before the first one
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
	for _, op := range d.operations {
		err := op.Drain(ctx)
		if needed.Err() != nil {
			return
		}
		if err != nil {
			loggerOf(op).ErrorContext(invocation, "idemlambda: an outcome may not be stored", "error", err)
		}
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
