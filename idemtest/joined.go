package idemtest

import (
	"context"
	"slices"

	"github.com/idem-go/idem/driver"
)

// callInUserTx is a call that has succeeded in a transaction which the service has begun. The service commits without
// this package, so only the record of the call tells whether its effects have happened.
type callInUserTx struct {
	keyOwner

	fence          int64
	pendingEffects []effectOccurrence
}

// addCallInUserTx adds a joined call. An earlier one with the same key was rolled back.
func (w *world) addCallInUserTx(call *callInUserTx) {
	w.update(func() {
		w.callsInUserTx = slices.DeleteFunc(w.callsInUserTx, func(c *callInUserTx) bool { return c.claim.Key == call.claim.Key })
		w.callsInUserTx = append(w.callsInUserTx, call)
	})
}

// applyCommittedUserTxs records the effects of the joined calls that have been committed. It is called when a process has stopped.
func (w *world) applyCommittedUserTxs() {
	var calls []*callInUserTx
	w.update(func() { calls, w.callsInUserTx = w.callsInUserTx, nil })

	for _, call := range calls {
		committed := w.isCommitted(call)
		w.update(func() {
			switch {
			case committed:
				w.commitEffects(call.pendingEffects)
			case call.process.dead:
				call.process.logKeyf(call.claim.Key, "the joined call is rolled back")
			default:
				w.callsInUserTx = append(w.callsInUserTx, call)
			}
		})
	}
}

// isCommitted reports whether others see the outcome of the call. With a store that cannot tell, it returns true.
func (w *world) isCommitted(call *callInUserTx) bool {
	inspector, ok := driver.As[driver.Inspector](w.store)
	if !ok {
		return true
	}

	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	res, err := inspector.Inspect(ctx, driver.InspectParams{Key: call.claim.Key})
	if err != nil {
		w.addProblem(problem{description: "the record of a joined call cannot be read: " + err.Error()})
	}
	return res.Found && res.Record.Fence == call.fence
}
