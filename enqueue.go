package idem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/protocol/nested"
	"github.com/idem-go/idem/internal/protocol/resume"
)

const jobInNestedCallText = "it was enqueued in a nested AtLeastOnce or AtMostOnce call, so like that call, it takes effect even if the " +
	"enclosing transaction rolls back; enqueue it after that call returns, or if you intend this, pass that call driver.HideTransactions(ctx)"

// enqueue stores a job for each input, and has starts run the new ones after the commit.
func (w *wrappedFunc[In, Out]) enqueue(ctx context.Context, ins []In, starts *resume.JobQueue) (err error) {
	if err := checkHiddenTransaction(ctx); err != nil || len(ins) == 0 {
		return err
	}
	jobs := make([]*newJob[Out], len(ins))
	for i, in := range ins {
		if jobs[i], err = w.prepareJob(ctx, in); err != nil {
			return withBatchIndex(err, i, len(ins))
		}
	}
	if err := w.op.verifyIfForgotten(ctx, jobs[0].settings, w.op.engine.MayJoin(ctx)); err != nil {
		return err
	}
	if err := storeOuterStepFailures(ctx); err != nil {
		return err
	}

	if w.op.engine.JobEscapesTransaction(ctx) {
		jobs[0].logOnce(ctx, "a job does not wait for the transaction", jobInNestedCallText)
	}
	if _, isNested := w.op.outerMemory(ctx); isNested {
		return w.enqueueUnlessRemembered(ctx, jobs, ins, starts)
	}
	return w.storeAndStart(ctx, jobs, ins, starts)
}

// enqueueUnlessRemembered keeps a late retry of the enclosing call from repeating jobs that have since
// finished and expired.
func (w *wrappedFunc[In, Out]) enqueueUnlessRemembered(ctx context.Context, jobs []*newJob[Out], ins []In, starts *resume.JobQueue) error {
	first := jobs[0]
	key, fingerprint := identityOfJobs(jobs)
	if kept, found, err := first.recallFromOuterRun(ctx, key); err != nil || found && driver.SameFingerprint(kept.Fingerprint, fingerprint) {
		return err
	}
	err := w.storeAndStart(ctx, jobs, ins, starts)
	if m, ok := first.memoryThatOutlasts(ctx); ok && err == nil {
		first.remember(ctx, m, key, &nested.Copy{Fingerprint: fingerprint, CompletedAt: time.Now()}, DefaultRetention)
	}
	return err
}

func (w *wrappedFunc[In, Out]) storeAndStart(ctx context.Context, jobs []*newJob[Out], ins []In, starts *resume.JobQueue) error {
	txCtx, err := w.storeJobs(ctx, jobs)
	for i, job := range jobs {
		if job.stored {
			w.startAfterCommit(txCtx, job, ins[i], starts)
		}
	}
	for i, job := range jobs {
		err = cmp.Or(err, withBatchIndex(job.mismatch, i, len(jobs)))
	}
	return err
}

// storeJobs goes on after a job that differs from the stored one, because no retry would get past it.
// It returns the context that [engine.Engine.Schedule] does.
func (w *wrappedFunc[In, Out]) storeJobs(ctx context.Context, jobs []*newJob[Out]) (context.Context, error) {
	// Store the jobs in the order of their keys, so that transactions that share some don't deadlock.
	sorted := slices.SortedStableFunc(slices.Values(jobs), func(x, y *newJob[Out]) int {
		return cmp.Or(cmp.Compare(x.engineCall.Key.Scope, y.engineCall.Key.Scope), cmp.Compare(x.engineCall.Key.ID, y.engineCall.Key.ID))
	})
	calls := make([]*engine.Call, len(sorted))
	for i, job := range sorted {
		calls[i] = &job.engineCall
	}
	txCtx, records, err := w.op.engine.ScheduleTogether(ctx, calls)
	if err != nil {
		return txCtx, err
	}

	for i, job := range sorted {
		switch record := &records[i]; {
		case record.Decision == driver.DecisionClaimed:
			job.stored = true
		case record.Decision == 0, !driver.SameFingerprint(record.Fingerprint, job.request.fingerprint),
			identity.HasOtherSecret(record.Fingerprint, job.request.fingerprint), job.mayReplace(ctx, record):
			if err := job.store(ctx); err != nil {
				return txCtx, withBatchIndex(err, slices.Index(jobs, job), len(jobs))
			}
		}
	}
	return txCtx, nil
}

// withBatchIndex says which of a batch's inputs caused err, which may be nil. The store's failure isn't
// about any of them.
func withBatchIndex(err error, index, batchSize int) error {
	e, ok := err.(*Error) //nolint:errorlint // a wrapped error belongs to another call
	if !ok || batchSize == 1 || errors.Is(e.Reason, ErrStore) {
		return err
	}
	located := *e
	located.Detail = strings.TrimSuffix(fmt.Sprintf("at index %d of the batch, %s", index, e.Detail), ", ")
	return &located
}

func (w *wrappedFunc[In, Out]) startAfterCommit(ctx context.Context, job *newJob[Out], in In, starts *resume.JobQueue) {
	k := &driver.UnfinishedKey{Key: job.engineCall.Key, Input: job.engineCall.Input}
	registry, _ := ctx.Value(registryCtxKey{}).(*Registry) // the only one of its caller's values that a job keeps
	simulation, key := engine.SimulationOf(ctx), w.unshortenedKey(k.Key, in)
	watcher := core.JobWatcherOf(ctx)
	engine.AfterAnyCommit(ctx, func() {
		if simulation != nil {
			w.startJob(withRegistryIfMissing(simulation.Background(), registry), k, key)
			return
		}
		background := core.WithJobWatcher(context.Background(), watcher)
		starts.Add(func() { w.startJob(withRegistryIfMissing(background, registry), k, key) })
		if watcher != nil {
			watcher(w.op)
		}
	})
}

// newJob is a job that's ready to be stored.
type newJob[Out any] struct {
	task[Out]

	request  requestIdentity
	stored   bool  // the job is in the store, and can start after the commit
	mismatch error // set if a different job has the key
}

// prepareJob checks and encodes a job's input.
func (w *wrappedFunc[In, Out]) prepareJob(ctx context.Context, in In) (*newJob[Out], error) {
	key, err := w.keyFunc(in)
	t := new(newJob[Out])
	t.op, t.key, t.wrapInfo = w.op, strings.Clone(key), &wrappedCallInfo{input: &in}
	if err != nil || identity.Blank(key) {
		e := t.newError(ErrInvalidKey, err)
		e.Detail = "the job's input has no key"
		return nil, e
	}
	if err := checkKey(key); err != nil {
		return nil, t.newError(ErrInvalidKey, err)
	}
	s, r, err := w.op.applyOptions(ctx, w.optionsFor(in))
	if err != nil {
		return nil, t.newError(ErrConfig, err)
	}
	t.request = r
	t.settings = s
	t.scope = r.scope
	if err := w.op.checkFingerprintSeesAll(&r); err != nil {
		return nil, t.newError(ErrConfig, err)
	}
	t.reportIgnoredFields(ctx, r.ignoredFields)
	if err := t.checkKeySharedByPrincipals(ctx); err != nil {
		return nil, err
	}

	stored := r.storedKey(w.op, t.key)
	input := t.encodeInput(ctx, stored)
	if input == nil {
		err = fmt.Errorf("Later: the job was not enqueued because its input cannot be stored: %w", t.wrapInfo.inputErr)
		return nil, t.newError(ErrConfig, err)
	}
	fingerprint, err := t.fingerprintToStore(ctx, &r, stored)
	if err != nil {
		return nil, err
	}
	t.engineCall = engine.Call{
		Key: stored, Fingerprint: fingerprint, Input: input, Resumable: true, Settings: &t.settings.Settings,
		Task: &t.task, Reporter: &t.task, Origin: &t.call,
	}
	return t, nil
}

// store stores the job, in the context's transaction if there is one, and sets t.stored or t.mismatch.
// A duplicate sets neither.
func (t *newJob[Out]) store(ctx context.Context) error {
	var formerErr error
	isSameRequest := func(fingerprint []byte) (same bool) {
		same, formerErr = t.matchesFingerprint(ctx, fingerprint, t.request.fingerprint, &t.request.formerFingerprints)
		return same
	}
	ctx, record, err := t.op.engine.Schedule(ctx, &t.engineCall, isSameRequest)
	if err == nil && t.mayReplace(ctx, &record) {
		record, err = t.op.engine.ReplaceDeadLetter(ctx, &t.engineCall, &record, isSameRequest)
	}
	if err != nil || record.Decision == driver.DecisionClaimed {
		t.stored = err == nil
		return err
	}

	// The key already has a record. Ignore the job if it's the same request, but report a different
	// one, which would otherwise be dropped in silence.
	if isSameRequest(record.Fingerprint) {
		t.renewForOuterRun(ctx, t.engineCall.Key, &record)
		return nil
	}
	err = t.failedComparisonError(formerErr)
	if errors.Is(err, ErrMismatch) {
		t.mismatch, err = err, nil
	}
	return err
}

// mayReplace reports whether the record may be a dead letter whose key is free for this job. That
// depends on how the record was stored, and not on the handler's current options. The retry of an
// enclosing function replaces nothing, because its job is the one that failed.
func (t *newJob[Out]) mayReplace(ctx context.Context, record *driver.ClaimResult) bool {
	if !engine.MayBeExtendedDeadLetter(record) || mayBelongToOuterKey(engine.FromContext(ctx), record) {
		return false
	}
	// An outcome that this process can't read may be a failure too.
	plain, _ := t.op.outcomeFormat.Open(t.engineCall.Key, record.Outcome)
	o, err := envelope.Parse(plain)
	return err != nil || o.Kind == envelope.Failure
}
