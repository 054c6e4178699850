package settle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/former"
	"github.com/idem-go/idem/internal/protocol/resolve"
)

// target is the record that an operator's action, such as Inspect, Resolve, or Forget,
// applies to.
type target struct {
	coding.Coder

	record               resolve.Target
	scopes               []string      // as the operator gave them
	funcInfo             core.Function // describes the function that owns the scope of the present key
	mayBelongToOtherCall bool          // see [former.ErrAmbiguousRecord]
	step                 *string       // set by idem.AtStep
}

// newUnlocatedTarget validates an operator's key and options. It leaves the stored key to its
// caller, which either computes it or has it from a listing.
func newUnlocatedTarget(op *core.Operation, key string, opts []api.KeyOption) (*target, *call.Request, error) {
	t := &target{Reporter: op.ReporterFor(strings.Clone(key))}
	if identity.Blank(key) {
		return nil, nil, t.NewError(api.ErrInvalidKey, errors.New("the key is blank"))
	}
	r := new(call.Request)
	for _, o := range opts {
		if o == nil {
			return nil, nil, t.NewError(api.ErrConfig, core.ErrNilOption)
		}
		if err := r.ApplyOption(o, op); err != nil {
			return nil, nil, t.NewError(api.ErrConfig, err)
		}
	}

	t.Adapter, t.step = r.OutcomeAdapter, r.Step
	t.record = resolve.Target{
		Engine: op.Engine, Driver: op.Driver, RecentRuns: &op.Functions.RecentRuns, Format: &op.Format,
	}
	return t, r, nil
}

// StoredKey returns the key under which a new call would store its record.
func StoredKey(op *core.Operation, key string, opts ...api.KeyOption) (driver.Key, error) {
	t, r, err := newUnlocatedTarget(op, key, opts)
	if err != nil {
		return driver.Key{}, err
	}
	return r.StoredKey(op, t.Key), nil
}

// purpose is what an operator does with a target.
type purpose bool

const (
	toRead   purpose = false
	toChange purpose = true
)

func newTarget(ctx context.Context, op *core.Operation, key string, opts []api.KeyOption, p purpose) (*target, error) {
	if !op.IsValid() {
		return nil, core.InvalidOperationError("")
	}
	t, r, err := newUnlocatedTarget(op, key, opts)
	if err != nil {
		return nil, err
	}

	checkNotMoved := op.CheckNotMoved
	if p == toChange {
		checkNotMoved = op.CheckStillNotMoved
	}
	if err := checkNotMoved(ctx, op.Engine.MayJoin(ctx)); err != nil {
		return nil, err
	}

	record := &t.record
	record.Key = r.StoredKey(op, t.Key)
	record.ExpectedFence = r.ExpectedFence
	record.ExpectedState = r.ExpectedState
	record.ExpectedEnd = r.ExpectedEnd
	t.funcInfo = op.Functions.OfKey(record.Key)
	scopes := identity.SplitScopes(r.Scope)
	t.scopes = scopes
	record.IsJob = t.funcInfo.IsJob || identity.IsJobScope(scopes)
	// Later adds a scope of its own, which operators aren't expected to pass.
	if len(scopes) > 0 && !identity.IsJobScope(scopes) {
		ofJob := slices.Concat(scopes[:1], []string{identity.LaterScope}, scopes[1:])
		record.JobKey = driver.Key{Scope: identity.JoinScope(op.KeySpace, ofJob...), ID: record.Key.ID}
	}
	if record.IsJob && !identity.IsJobScope(scopes) {
		record.Key = record.JobKey
		return t, nil
	}

	ofFunc := &cmp.Or(t.funcInfo.OpWithOptions, op).Defaults
	request := former.NewRequest(t.Reporter, record.Key)
	request.Scope = r.Scope
	request.FirstFormat = r.FirstFormatLocator
	stored, ambiguous, err := request.LocateForOperator(ctx, ofFunc)
	record.Key = stored
	t.mayBelongToOtherCall = ambiguous && r.ExpectedFence == 0
	return t, t.operatorError(err)
}

// operatorError converts an error for Inspect, Resolve, Correct, or Forget. A running key gives
// ErrInProgress even under AtMostOnce, where a duplicate call would receive ErrOutcomeUnknown.
func (t *target) operatorError(err error) error {
	if p, ok := err.(*engine.Problem); ok && p.Reason == engine.InProgress { //nolint:errorlint // never wrapped here
		e := t.InProgressError(&p.Record)
		e.Reason, e.Detail = api.ErrInProgress, ""
		return e
	}
	return t.PublicError(err)
}
