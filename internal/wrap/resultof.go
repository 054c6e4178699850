package wrap

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/owner"
	"github.com/idem-go/idem/internal/former"
)

// ResultOf decodes what a duplicate of an UntilDone call would receive into the value that into points to,
// or returns that duplicate's error.
func ResultOf(ctx context.Context, op *core.Operation, name, key string, into any) error {
	if !op.IsValid() {
		return core.InvalidOperationError("ResultOf")
	}
	c := coding.Coder{Reporter: op.ReporterFor(key)}
	want := reflect.TypeOf(into).Elem()
	f := op.Functions.OfKey(driver.Key{Scope: identity.JoinScope(op.KeySpace, name)})
	switch {
	case f.CallOptions == nil:
		return c.NewError(api.ErrConfig, fmt.Errorf("ResultOf: %q must be the name of exactly one function that this process passed to Wrap", name))
	// Another function's record can expire, or hold a failure, after a request that took effect.
	case !f.UntilDone:
		return c.NewError(api.ErrConfig, fmt.Errorf("ResultOf: the function %q was not wrapped with UntilDone", name))
	case f.GoType != want:
		return c.NewError(api.ErrConfig, fmt.Errorf("ResultOf: the function %q returns %v, not %v", name, f.GoType, want))
	}
	c.Op, c.ResultType = f.OpWithOptions, f.ResultType
	s, r, err := call.ApplyOptions(ctx, c.Op, f.CallOptions)
	if err != nil {
		return c.NewError(api.ErrConfig, err)
	}
	c.Config, c.Adapter = s, r.OutcomeAdapter
	if err := call.CheckKey(key); err != nil {
		return c.NewError(api.ErrInvalidKey, err)
	}
	if _, ok := driver.As[driver.Inspector](op.Driver); !ok {
		return c.NewError(api.ErrConfig, errors.New("ResultOf requires a driver that implements driver.Inspector"))
	}

	request := former.NewRequest(c.Reporter, r.StoredKey(c.Op, key))
	request.Scope = r.Scope
	record, err := request.Read(driver.HideTransactions(ctx)) // a transaction's snapshot may predate the call
	if err != nil {
		return c.PublicError(err)
	}
	return resultFromInspection(ctx, c, into, &record)
}

// resultFromInspection is like [coding.Coder.ResultFromRecord] for a record that wasn't claimed.
func resultFromInspection(ctx context.Context, c coding.Coder, into any, r *driver.Record) error {
	answer := driver.ClaimResult{
		Generation: r.Generation, Attempt: r.Attempt, Owner: owner.WithoutWindow(r.Owner), Outcome: r.Outcome,
		LeaseLeft: r.LeaseLeft, ClaimedAt: r.ClaimedAt, CompletedAt: r.CompletedAt,
	}
	isMissing := r.State == 0 || r.State == driver.StateReleased && r.Attempt == 0 && !r.Unfinished
	switch {
	case isMissing && c.Config.HalfDoneRetention() != driver.RetainForever:
		e := c.NewError(api.ErrOutcomeUnknown, nil)
		e.Detail = "no call with this key is recorded, but its record may have expired; pass RetainForever to WithRetention or WithTombstone"
		return e
	case isMissing:
		return c.NewError(api.ErrNoRecord, nil)
	case r.Format > engine.RecordFormat:
		return c.NewError(api.ErrUnreadable, errors.New("the record was written by a newer version of idem"))
	case r.State == driver.StateCompleted:
		answer.Decision = driver.DecisionCompleted
	case r.State == driver.StateExpired:
		answer.Decision = driver.DecisionExpired
	case engine.AwaitsLateRun(r):
		e := c.NewError(api.ErrOutcomeUnknown, nil)
		e.Attempt, e.Since = r.Attempt, time.UnixMicro(r.Generation).UTC()
		e.RetryAfter, e.Detail = c.Config.LeaseTTL, core.StillAskingText
		return e
	case r.Matches(driver.StateUncertain):
		answer.Decision = driver.DecisionUncertain
	// An expired claim may be one whose reply was lost. Its process still revokes it, which leaves
	// nothing for Resume, so only a released call is sure to continue.
	case r.Unfinished && r.State == driver.StateReleased:
		e := c.NewError(api.ErrPending, nil)
		e.Attempt, e.RetryAfter = r.Attempt, time.Second
		return e
	case r.Unfinished, r.LeaseLeft > 0:
		answer.Decision = driver.DecisionInFlight
	default:
		e := c.NewError(api.ErrOutcomeUnknown, nil)
		e.Attempt, e.Detail = r.Attempt, "the function ended without an outcome, and only another call runs it again"
		return e
	}
	return c.ResultFromRecord(ctx, into, r.Key, &answer)
}
