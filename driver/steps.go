package driver

import (
	"context"
	"time"
)

// StepKeeper keeps a key's finished steps for as long as the key can run again. Each step has its
// own record, which the engine claims and completes like any other, and [CompleteParams.Step]
// identifies the key it belongs to.
//
// A key's generation is open until it has an outcome, expires, or is forgotten. While it's open:
//
//   - Its finished steps don't expire, regardless of their retention, and the store doesn't delete
//     them.
//   - If it has a finished step, the key is granted only to a claim with the same fingerprint (see
//     [SameFingerprint]), no matter how much time passes.
//   - [ClaimResult.StepsKept] is true if all its claims had [ClaimParams.KeepSteps] and it never
//     had an outcome.
//
// The store deletes a step at some point after both its generation and its own retention have
// ended.
//
// If a driver doesn't implement StepKeeper, steps expire after two days, and for keys older than
// that, the engine refuses to run a step that has no record.
type StepKeeper interface {
	// Steps returns the finished steps of a generation, in any order. It changes nothing.
	Steps(ctx context.Context, p StepsParams) (StepsResult, error)
}

// StepOf identifies the key that a step belongs to.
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

	// Key is the key of the step's own record. If a driver leaves it empty, a rerun's failure can hide a nested
	// payment that it skipped. A job that made nested calls may also keep retrying instead of becoming a dead
	// letter, and a dead letter can make no more once it's two days old.
	Key Key
}
