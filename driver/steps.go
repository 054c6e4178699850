package driver

import (
	"context"
	"time"
)

// StepKeeper keeps the finished steps of a key for as long as the key can run again. Each step has a record, which
// the engine claims and completes like any other. [CompleteParams.Step] names the key that it belongs to.
//
// A generation of a key is open until it has an outcome, expires or is forgotten. While it is open:
//
//   - Its finished steps do not expire, whatever their retention is, and the store does not delete them.
//   - If it has a finished step, only a claim with the same fingerprint gets the key (see [SameFingerprint]), however
//     much time has passed.
//   - [ClaimResult.StepsKept] is true if all its claims had [ClaimParams.KeepSteps], and it has never had an outcome.
//
// The store deletes a step some time after its generation has ended and its own retention is over.
//
// With a driver that is not a StepKeeper, steps expire after two days. If a key is older than that, the engine
// refuses to run a step that has no record.
type StepKeeper interface {
	// Steps returns the finished steps of a generation, in any order. It changes nothing.
	Steps(ctx context.Context, p StepsParams) (StepsResult, error)
}

// StepOf says which key a step belongs to.
type StepOf struct {
	Key        Key
	Generation int64
	Name       string // the step's name, for display; up to [MaxKeyPart] bytes, and not always unique
}

// StepsParams are the parameters of [StepKeeper.Steps].
type StepsParams struct {
	Key        Key
	Generation int64
}

// StepsResult is the result of [StepKeeper.Steps].
type StepsResult struct {
	Steps []Step
}

// Step is a finished step.
type Step struct {
	Name        string
	CompletedAt time.Time
}
