package idem

import "github.com/idem-go/idem/driver"

// settlingAdvice returns how, which tells an operator to record an outcome, unless the operation's
// driver can't record one.
func (op *Operation) settlingAdvice(how string) string {
	if op.canSettle() {
		return how
	}
	return "finish the request manually, because the " + op.caps.Name + " driver cannot settle keys"
}

// manualFinishAdvice ends the message for a request that no run can finish.
func (op *Operation) manualFinishAdvice() string {
	if op.canSettle() {
		return ", finish the request manually, and call Operation.Resolve (after Operation.Forget, a retry would repeat every step)"
	}
	return ", and finish the request manually"
}

func (op *Operation) canSettle() bool {
	_, ok := driver.As[driver.Resolver](op.driver)
	return ok
}
