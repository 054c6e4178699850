package core

import "github.com/idem-go/idem/driver"

// Outcome is what an operator or a reconciler found out about a key.
type Outcome struct {
	Action driver.ResolveAction
	Value  any
	Err    error
}

// Succeeded is the outcome of a function that returned v.
func Succeeded(v any) Outcome {
	if v == nil {
		v = struct{}{}
	}
	return Outcome{Action: driver.ResolveCompleted, Value: v}
}

// Failed is the outcome of a function that returned err.
func Failed(err error) Outcome { return Outcome{Action: driver.ResolveCompleted, Err: err} }

// NotRun is the outcome of a function that had no effect.
func NotRun() Outcome { return Outcome{Action: driver.ResolveNotRun} }

// OutcomeAdapter converts an [Outcome] to the form in which a transport stores its responses.
type OutcomeAdapter func(value any, failure error) (result any, err error)
