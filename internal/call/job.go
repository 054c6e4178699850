package call

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/former"
)

// Job is a call that's ready to be stored, so that it can run later.
type Job struct {
	Task[struct{}]

	request  Request
	stored   bool  // the job is in the store, and can start after the commit
	mismatch error // set if a different job has the key
}

// NewJob checks and encodes a job. input is a pointer to its input.
func NewJob(ctx context.Context, op *core.Operation, key string, input any, opts []api.ExecuteOption) (*Job, error) {
	t := new(Job)
	t.Op, t.Key, t.Wrapped = op, strings.Clone(key), &Wrapped{Input: input}
	if err := CheckKey(key); err != nil {
		return nil, t.NewError(api.ErrInvalidKey, err)
	}
	s, r, err := ApplyOptions(ctx, op, opts)
	if err != nil {
		return nil, t.NewError(api.ErrConfig, err)
	}
	t.request = r
	t.Config = s
	t.scope = r.Scope
	if err := CheckFingerprintSeesAll(op, r.UnseenParts); err != nil {
		return nil, t.NewError(api.ErrConfig, err)
	}
	coding.ReportIgnoredFields(ctx, &t.Reporter, r.ignoredFields)
	if err := t.checkKeySharedByPrincipals(ctx); err != nil {
		return nil, err
	}

	stored := r.StoredKey(op, t.Key)
	encoded := t.encodeInput(ctx, stored)
	if encoded == nil {
		err = fmt.Errorf("Later: the job was not enqueued because its input cannot be stored: %w", t.Wrapped.InputErr)
		return nil, t.NewError(api.ErrConfig, err)
	}
	fingerprint, err := t.fingerprintToStore(ctx, &r, stored)
	if err != nil {
		return nil, err
	}
	t.Execution = engine.Execution{
		Key: stored, Fingerprint: fingerprint, Input: encoded, Resumable: true, Settings: &t.Config.Settings,
		Task: &t.Task, Reporter: &t.Task, Origin: &t.Call,
	}
	return t, nil
}

// store stores the job, in the context's transaction if there is one, and sets t.stored or t.mismatch.
// A duplicate sets neither.
func (t *Job) store(ctx context.Context) error {
	var formerErr error
	isSameRequest := func(fingerprint []byte) (same bool) {
		same, formerErr = former.MatchesFingerprint(ctx, &t.Reporter, fingerprint, t.request.fingerprint, &t.request.formerFingerprints)
		return same
	}
	ctx, record, err := t.Op.Engine.Schedule(ctx, &t.Execution, isSameRequest)
	if err == nil && t.mayReplace(ctx, &record) {
		record, err = t.Op.Engine.ReplaceDeadLetter(ctx, &t.Execution, &record, isSameRequest)
	}
	if err != nil || record.Decision == driver.DecisionClaimed {
		t.stored = err == nil
		return err
	}

	// The key already has a record. Ignore the job if it's the same request, but report a different
	// one, which would otherwise be dropped in silence.
	if isSameRequest(record.Fingerprint) {
		t.renewForOuterRun(ctx, t.Execution.Key, &record)
		return nil
	}
	err = former.FailedComparisonError(&t.Reporter, formerErr)
	if errors.Is(err, api.ErrMismatch) {
		t.mismatch, err = err, nil
	}
	return err
}

// mayReplace reports whether the record may be a dead letter whose key is free for this job. That
// depends on how the record was stored, and not on the handler's current options. The retry of an
// enclosing function replaces nothing, because its job is the one that failed.
func (t *Job) mayReplace(ctx context.Context, record *driver.ClaimResult) bool {
	if !engine.MayBeExtendedDeadLetter(record) || mayBelongToOuterKey(engine.FromContext(ctx), record) {
		return false
	}
	// An outcome that this process can't read may be a failure too.
	plain, _ := t.Op.Format.Open(t.Execution.Key, record.Outcome)
	o, err := envelope.Parse(plain)
	return err != nil || o.Kind == envelope.Failure
}

// identityOfJobs names a batch in the enclosing call's memory. One copy stands for all of its jobs,
// because a copy of each would undo the point of a batch. A single job keeps its key, so that Forget
// finds its copy.
func identityOfJobs(jobs []*Job) (key driver.Key, fingerprint []byte) {
	if len(jobs) == 1 {
		return jobs[0].Execution.Key, jobs[0].Execution.Fingerprint
	}
	ids := make([]string, len(jobs))
	for i, job := range jobs {
		ids[i] = identity.JoinParts(job.Execution.Key.Scope, job.Execution.Key.ID, string(job.Execution.Fingerprint))
	}
	slices.Sort(ids)
	sum := sha256.Sum256([]byte(identity.JoinParts(ids...)))
	return driver.Key{Scope: identity.LaterScope, ID: hex.EncodeToString(sum[:])}, nil
}
