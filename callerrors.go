package idem

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/engine"
)

func (r *reporter) newError(reason, err error) *Error {
	e := &Error{Reason: reason, Key: r.key, Err: err}
	if r.op != nil {
		e.Operation = r.op.alias
	}
	if err != nil && (reason == ErrConfig || reason == ErrInvalidKey) { //nolint:errorlint // never wrapped here
		e.Detail = err.Error()
	}
	return e
}

func (r *reporter) inProgressError(record *driver.ClaimResult) *Error {
	e := r.newError(ErrInProgress, nil)
	e.Since, e.Attempt, e.Owner = record.ClaimedAt, record.Attempt, record.Owner
	e.RetryAfter = time.Second
	if record.LeaseLeft > 0 {
		// A running call keeps renewing its lease, so if the lease is fresh, suggest retrying soon.
		// One that hasn't been renewed for a while probably belongs to a crashed process, so
		// suggest waiting until it expires.
		e.LeaseLeft = min(record.LeaseLeft, r.settings.LeaseTTL)
		e.RetryAfter = min(max(e.RetryAfter, r.settings.LeaseTTL-e.LeaseLeft), e.LeaseLeft)
	}
	// Under AtMostOnce, the running call may never store an outcome, so all that a duplicate knows
	// is that the function may have run.
	if r.op.guarantee == AtMostOnce {
		e.Reason, e.Detail = ErrOutcomeUnknown, "another call is running this key"
	}
	return e
}

// outcomeUnknownError tells a duplicate whether a retry can still find out what happened.
func (r *reporter) outcomeUnknownError(record *driver.ClaimResult) *Error {
	e := r.newError(ErrOutcomeUnknown, nil)
	e.Since = engine.RunBegan(record.Owner, record.Generation, record.ClaimedAt)
	e.Attempt, e.Owner = record.Attempt, record.Owner
	if r.settings.asksByLookups {
		e.RetryAfter = max(r.settings.UntilReconciling(record), time.Second)
		e.Detail = stillAskingText
		return e
	}
	if r.settings.Reconcile && r.settings.ReconcileAfter > 0 {
		e.RetryAfter = max(r.settings.UntilReconciling(record), time.Millisecond)
		e.Detail = "the function may have run, and the reconciler is waiting for WithReconcileAfter to pass"
		return e
	}
	// Without a delay, this call would have reconciled the key, so another got there first and
	// left it unknown again.
	if r.settings.Reconcile {
		e.RetryAfter = time.Second
		e.Detail = "the function may have run, and the next call will run the reconciler"
		return e
	}
	if e.RetryAfter = r.op.engine.UntilFinal(&r.settings.Settings, record); e.RetryAfter > 0 {
		e.Detail = "the function may have run, but the store failed recently, so another process may still release the key"
		return e
	}
	e.Final = true
	e.Detail = "the function may have run; check whether it took effect, then " + r.op.settlingAdvice("call Operation.Resolve")
	return e
}

const mismatchAdvice = "the earlier request may have taken effect, so check it before you send a corrected one with a new key; " +
	"if a deployment changed the request's fields, see https://github.com/idem-go/idem/blob/main/docs/how-to/rename-a-key.md#change-a-fingerprint"

func (r *reporter) mismatchError() *Error {
	e := r.newError(ErrMismatch, nil)
	e.Detail = "the fingerprints differ; " + mismatchAdvice
	return e
}

var errorByEngineReason = [...]error{
	engine.InProgress:     ErrInProgress,
	engine.OutcomeUnknown: ErrOutcomeUnknown,
	engine.StoreFailed:    ErrStore,
	engine.LeaseLost:      ErrLeaseLost,
	engine.Unreadable:     ErrUnreadable,
	engine.Misuse:         ErrConfig,
}

// Error implements [engine.Reporter].
func (r *reporter) Error(p *engine.Problem) error {
	cause := p.Err
	// The cause of a cancellation may be another request's decline, so keep only its message.
	if errors.Is(cause, context.Canceled) && r.HidesCause(cause) {
		cause = errs.Wrapf(engine.ErrHiddenCause, "%v", cause)
	}
	e := r.newError(errorByEngineReason[p.Reason], cause)
	if p.Reason == engine.InProgress {
		e = r.inProgressError(&p.Record)
		e.Err, e.Final = cause, false
	}
	if p.Detail != "" {
		e.Detail = p.Detail
	}
	if p.IsManual {
		e.Detail += r.op.manualFinishAdvice()
	}
	if p.RetryAfter > 0 {
		e.RetryAfter = p.RetryAfter
	}
	e.Final = e.Final || p.Final
	return e
}

// publicError converts an internal package's [engine.Problem] to an [*Error], and returns any other
// error unchanged. The internal packages can't build an Error themselves, because the root package
// imports them.
func (r *reporter) publicError(err error) error {
	if p, ok := err.(*engine.Problem); ok { //nolint:errorlint // a wrapped problem belongs to another call
		return r.Error(p)
	}
	return err
}

// settlingAdvice returns how, which tells an operator to record an outcome, unless the operation's
// driver can't record one.
func (op *Operation) settlingAdvice(how string) string {
	if op.canSettle() {
		return how
	}
	return "finish the request manually, because the " + op.caps.Name + " driver cannot settle keys"
}

// manualFinishAdvice ends the message for a request that no run can finish.
func (op *Operation) manualFinishAdvice() string {
	if op.canSettle() {
		return ", finish the request manually, and call Operation.Resolve (after Operation.Forget, a retry would repeat every step)"
	}
	return ", and finish the request manually"
}

func (op *Operation) canSettle() bool {
	_, ok := driver.As[driver.Resolver](op.driver)
	return ok
}
