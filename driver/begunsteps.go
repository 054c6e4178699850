package driver

import (
	"context"
	"time"
)

// BegunStepLife is how long after its last claim a [BegunStepKeeper] must still find a step that has a
// record.
const BegunStepLife = 30 * 24 * time.Hour

// BegunStepKeeper finds a key's steps from their first claim on, so that the engine can tell whether a
// failing run skipped a payment that an earlier run began. It must also be a [StepKeeper] and an
// [Inspector], support [ReleaseParams.Owner], and report the ClaimedAt of a released record.
//
// A driver can find the steps in either of two ways:
//
//   - If its store can read a range of keys, it reads the records in [BegunStepsParams.Scope] whose IDs
//     begin with IDPrefix, and writes nothing extra.
//   - Otherwise, it links a step to its key before it reports a claim with [ClaimParams.Step] as granted,
//     and remembers whether all of the generation's claims had [ClaimParams.KeepBegunSteps]. From its
//     first claim, such a step may reserve its key as a finished step does.
type BegunStepKeeper interface {
	// BegunSteps returns the records of an open generation's steps, whether or not they finished, in any
	// order. It changes nothing.
	BegunSteps(ctx context.Context, p BegunStepsParams) (BegunStepsResult, error)
}

// BegunStepsParams are the parameters of [BegunStepKeeper.BegunSteps].
type BegunStepsParams struct {
	Key        Key
	Generation int64

	// Scope is the scope of the generation's steps. Their IDs, and no others in that scope, begin with
	// IDPrefix. IDPrefix is empty if the key is so long that its steps have no such prefix.
	Scope, IDPrefix string
}

// BegunStepsResult is the result of [BegunStepKeeper.BegunSteps].
type BegunStepsResult struct {
	// Steps are the records as [Inspector.Inspect] shows them, except that an Outcome may be cut short.
	Steps []Record

	// Partial means that a step may be missing, because one of the generation's claims lacked
	// [ClaimParams.KeepBegunSteps], or because the driver needs an IDPrefix.
	Partial bool
}
