package call

import (
	"context"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// stepPath identifies a step.
type stepPath struct {
	run   *engine.Run // the run that the step is part of
	names string      // the names of the surrounding steps and of the step itself
}

type stepCtxKey struct{}

// currentStep returns the step that ctx belongs to within run. Outside of steps, it has no names.
func currentStep(ctx context.Context, run *engine.Run) stepPath {
	if step, _ := ctx.Value(stepCtxKey{}).(stepPath); step.run == run {
		return step
	}
	return stepPath{run: run}
}

// hasRecord reports whether the step is stored. It isn't in a transaction, which rolls back all
// steps together, or in an unprotected run.
func (p stepPath) hasRecord() bool {
	return p.run.Guarantee() != driver.ExactlyOnce && p.run.Fence != 0
}

func (p stepPath) child(name string) stepPath {
	return stepPath{run: p.run, names: identity.AppendPart(p.names, name)}
}

// contains reports whether other is the same step as p, or lies inside it.
func (p stepPath) contains(other stepPath) bool {
	return p.run == other.run && strings.HasPrefix(other.names, p.names)
}

// displayName returns a name for messages, such as "pay / charge".
func (p stepPath) displayName() string {
	return steprecord.DisplayName(p.names)
}
