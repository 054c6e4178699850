// Package callstack formats stack traces that are safe to log.
package callstack

import (
	"fmt"
	"runtime"
	"strings"
)

const (
	ownFrames = 3 // runtime.Callers, WithoutArguments, and its caller
	maxFrames = 64
)

// WithoutArguments returns the calls that led to its caller, the latest first. debug.Stack would
// also print their arguments, which include any number in a job's input, even if the input is
// stored encrypted.
func WithoutArguments() string {
	callers := make([]uintptr, maxFrames)
	count := runtime.Callers(ownFrames, callers)
	frames := runtime.CallersFrames(callers[:count])

	// The loop omits the last frame, which is runtime.goexit unless the stack was too deep.
	var stack strings.Builder
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		fmt.Fprintf(&stack, "%s\n\t%s:%d\n", frame.Function, frame.File, frame.Line)
	}
	return stack.String()
}
