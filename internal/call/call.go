// Package call runs one call of an operation, along with its steps and the calls that it makes in turn.
// These share a package because each step is a call, and each call tells the run around it what happened.
//
// [Protect] is the path that every call takes:
//
//   - prepare.go checks the call, request.go applies its options, and fingerprint.go hashes its request.
//   - task.go gives the engine its function, judge.go decides what a failure means, and reconcile.go
//     finds out what an earlier run did.
//   - attempt.go and providerkey.go are what the running function sees.
//
// A call inside another has scopes.go, nested.go, and nestedoutcome.go, and routercontext.go catches one
// whose context hides the outer call. A wrapped function adds resumable.go, untildone.go, and latecall.go. A
// job is a call that's stored without running (job.go, enqueue.go). step.go lists the files for steps.
package call

import (
	"context"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/owner"
	"github.com/idem-go/idem/internal/former"
	"github.com/idem-go/idem/internal/protocol/resume"
)

// Call holds the state of one invocation of Execute, a wrapped function, or a step. It leaves the
// function and its result to [Task], so that most of the code doesn't have to be generic.
type Call struct {
	core.Reporter

	scope               string             // the stored form of the nested scopes; see [Request]
	inheritedScopes     *former.ScopeRange // the scopes that WithOuterScope added, or nil
	storedResultType    *outcome.Type
	formerFingerprints  former.Fingerprints
	Wrapped             *Wrapped            // nil unless a wrapped function makes the call
	outcomeAdapter      core.OutcomeAdapter // set by WithOutcomeAdapter
	EngineCall          engine.Call         // a field rather than a local variable, to save an allocation
	downstreamBaseKeyID *string             // see downstreamBaseKey; if nil, the ID of the record is used
	steps               stepTracker
	runTime             time.Duration // how long the function ran; measured only if there is an Observer.End
}

func (c *Call) coder() coding.Coder {
	return coding.Coder{Reporter: &c.Reporter, ResultType: c.storedResultType, Adapter: c.outcomeAdapter}
}

func callOfRun(run *engine.Run) *Call { return run.Origin.(*Call) } //nolint:forcetypeassert // this package runs nothing else

// Protect is the path that Execute, Do, and wrapped functions share. It validates the call, finds
// its record, and hands it to the engine.
func Protect(ctx context.Context, key string, task anyTask, opts []api.ExecuteOption) (info core.Info, err error) {
	c := task.baseCall()
	// The key can outlive this call, and frameworks such as Fiber reuse the memory behind their
	// strings.
	c.Key = strings.Clone(key)
	r, err := c.prepare(ctx, task, opts)
	if err != nil {
		return c.Info(), err
	}
	engineCall, hasOuterScope, locateErr := c.newEngineCall(ctx, &r)
	if locateErr == nil {
		if err := c.Op.Engine.CheckNesting(ctx, engineCall.Key); err != nil {
			return c.Info(), c.NewError(api.ErrConfig, err)
		}
	}

	info = c.Info()
	ctx = c.Config.Observer.ContextFor(ctx, info)
	if end := c.Config.Observer.End; end != nil {
		began := time.Now()
		defer func() {
			info.RunTime = c.runTime
			end(ctx, info, err, time.Since(began))
		}()
	}
	// The observer must see a failed lookup of a former key, or it would miss an outage of the
	// store.
	if locateErr != nil {
		return info, locateErr
	}

	c.EngineCall = engineCall
	c.completeEngineCall(ctx, task, hasOuterScope)
	info, a, err := c.recallOrAskEngine(ctx, task)
	if err != nil && !a.Recorded {
		err = revealCauseToOuterRun(ctx, err)
		c.noteUnstoredFailure(ctx, info, &a, err)
	}
	return info, err
}

// completeEngineCall adds the owner and the callbacks. It comes after the observer's Begin, because the
// owner may name a span that Begin started.
func (c *Call) completeEngineCall(ctx context.Context, task anyTask, hasOuterScope bool) {
	c.EngineCall.Owner = owner.Call(c.Config.DescribeOwner(ctx), hasOuterScope)
	if c.isResumed() && resume.Crashed(c.Wrapped.ResumedKey) {
		c.EngineCall.Owner = owner.AfterCrash(c.EngineCall.Owner)
	}
	if c.isUntilDone() {
		c.EngineCall.Notes = &c.Wrapped.notes
	}
	c.EngineCall.Settings = &c.Config.Settings
	c.EngineCall.Task = task
	c.EngineCall.Reporter = task
	c.EngineCall.Origin = c
}

// noteUnstoredFailure tells the enclosing run, the observer, and a later Resolve what they need to know
// about a call that ended without an outcome.
func (c *Call) noteUnstoredFailure(ctx context.Context, info core.Info, a *engine.Answer, err error) {
	c.recordFailureInOuterRun(ctx, err)
	c.reportFailedRetry(ctx, info, a, err)
	if a.Ran || a.Record.Decision == driver.DecisionUncertain {
		// The store doesn't know the result type of a run without an outcome. Remember it here, so
		// that Resolve can reject a value that duplicates couldn't read.
		c.Op.Functions.RecentRuns.AddResultType(c.EngineCall.Key, a.Record.Fence, c.storedResultType)
	}
}

// newEngineCall tells the engine which record to use, and for a resumable function, which input to
// store in it.
func (c *Call) newEngineCall(ctx context.Context, r *Request) (engineCall engine.Call, hasOuterScope bool, err error) {
	if c.isResumed() {
		return engineCallForResume(c.Wrapped.ResumedKey), false, nil
	}

	at, err := c.locateRecord(ctx, r)
	if err != nil {
		return engine.Call{}, false, err
	}
	engineCall = engine.Call{Key: at.Key, Generation: at.Generation, Fingerprint: at.Fingerprint, Admitted: at.Admitted, FirstFormat: at.FirstFormat}
	if engineCall.Fingerprint == nil {
		if engineCall.Fingerprint, err = c.fingerprintToStore(ctx, r, at.Key); err != nil {
			return engine.Call{}, false, err
		}
	}
	if c.Wrapped != nil && c.Wrapped.Input != nil && !at.FirstFormat {
		engineCall.Resumable = true
		engineCall.Input = c.encodeInput(ctx, at.Key)
		if err := c.checkInputBeforeFirstClaim(ctx, at.Key); err != nil {
			return engine.Call{}, false, err
		}
	}
	return engineCall, at.HasOuterScope, nil
}

// engineCallForResume builds the call from the record. In particular, it keeps the stored
// fingerprint, because this version of the program may compute a different one.
func engineCallForResume(k *driver.UnfinishedKey) engine.Call {
	// A job that was just enqueued has no fence yet. Its savepoint may have been rolled back, so
	// the engine has to check that it's still there.
	if k.Fence == 0 {
		return engine.Call{Key: k.Key, Scheduled: k, Resumed: true}
	}
	return engine.Call{Key: k.Key, Fingerprint: k.Fingerprint, Generation: k.Generation, Input: k.Input, Resumable: true, Resumed: true}
}

// locateRecord returns the record that the call uses, which an earlier version may have stored
// under another key.
func (c *Call) locateRecord(ctx context.Context, r *Request) (former.Location, error) {
	request := former.NewRequest(&c.Reporter, r.StoredKey(c.Op, c.Key))
	request.Origin = c
	request.Scope = r.Scope
	request.Inherited = r.inheritedScopes
	request.Fingerprint = r.fingerprint
	request.FormerFingerprints = r.formerFingerprints
	request.FirstFormat = r.FirstFormatLocator
	if c.Wrapped != nil {
		request.IsWrapped = true
		request.FirstFormatInput = c.Wrapped.FirstFormatInput
	}

	at, err := request.Locate(ctx)
	// Store no owner if this call takes over a record from idem's first release (see
	// idem.WithFirstFormat), because later calls recognize such a record by its empty owner.
	if at.FirstFormat {
		s := *c.Config
		s.OwnerFunc = func(context.Context) string { return "" }
		c.Config = &s
	}
	return at, c.PublicError(err)
}

// askEngine runs the call and converts the engine's answer into what the caller sees. The engine
// deals only in bytes, so this is where a duplicate's stored outcome gets decoded.
func (c *Call) askEngine(ctx context.Context, e *engine.Engine, task anyTask, engineCall *engine.Call) (core.Info, engine.Answer, error) {
	a, err := e.Execute(ctx, engineCall)
	if err == nil && !a.Ran && former.NeedsExamining(&a.Record, engineCall.Fingerprint) {
		request := former.NewRequest(&c.Reporter, engineCall.Key)
		request.FormerFingerprints = c.formerFingerprints
		if c.Config.CommitsStep { // see commitFingerprintOptions
			request.FingerprintedBy = callOfRun(engine.FromContext(ctx)).Op
		}
		a, err = request.Examine(ctx, e, engineCall, a)
		err = c.PublicError(err)
	}

	info := c.Info()
	info.Fence = a.Record.Fence
	info.Attempt = a.Record.Attempt
	info.Owner = a.Record.Owner
	info.Recorded = a.Recorded
	info.LeftUnknown = a.LeftUnknown
	if a.Record.Decision != driver.DecisionUncertain {
		info.CompletedAt = a.Record.CompletedAt
	}
	if a.Ran {
		info.Ran = true
		info.Owner = engineCall.Owner
		info.NoEffect = a.NoEffect
		if a.Declined {
			// The result describes a success that the store rolled back at the commit.
			task.resetResult()
		}
		return info, a, err
	}

	// The function may have set a result in a transaction that was then rolled back.
	task.resetResult()
	if err != nil {
		return info, a, err
	}
	if !driver.SameFingerprint(a.Record.Fingerprint, engineCall.Fingerprint) {
		info.Recorded = false
		return info, a, c.MismatchError()
	}
	record := c.withInconclusiveResponse(ctx, engineCall, a.Record)
	info.Replayed = record.Decision == driver.DecisionCompleted
	return info, a, c.coder().ResultFromRecord(ctx, task.resultPtr(), engineCall.Key, &record)
}
