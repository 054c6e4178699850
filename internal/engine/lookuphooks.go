package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
)

// LookupHooks are where a step with a lookup waits for real time. A [Simulation] may implement them, so that a
// test needn't wait for hours.
type LookupHooks interface {
	// BeginLookup returns the context for an attempt of such a step.
	BeginLookup(ctx context.Context, searchLag time.Duration) context.Context
	// SkipsLookupDelay reports whether a step may act as if it had waited for its last request to appear.
	SkipsLookupDelay(searchLag time.Duration) bool
	// HoldsBackStep is called if a new step has to wait, because its run hasn't reached an open one.
	HoldsBackStep()
	// Age returns how long ago the call with this key and generation began.
	Age(key driver.Key, generation int64) time.Duration
}

// LookupHooksOf returns the hooks for the calls in ctx.
func LookupHooksOf(ctx context.Context) LookupHooks {
	if hooks, ok := SimulationOf(ctx).(LookupHooks); ok {
		return hooks
	}
	return realLookups{}
}

type realLookups struct{}

func (realLookups) BeginLookup(ctx context.Context, _ time.Duration) context.Context { return ctx }

func (realLookups) SkipsLookupDelay(time.Duration) bool { return false }

func (realLookups) HoldsBackStep() {}

func (realLookups) Age(_ driver.Key, generation int64) time.Duration {
	return time.Since(time.UnixMicro(generation))
}
