package idem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
)

// call holds the parts of a call that do not depend on the type of its result. [task] embeds it
// and adds the function.
type call struct {
	op        *Operation
	settings  *settings // the operation's, or a copy that the call has changed
	key       string    // as passed by the caller
	scope     string    // see [request]
	inherited span      // see [request]
	typ       *outcome.Type
	former    formerFingerprints
	wrap      *wrapCall      // nil unless a wrapped function makes the call
	adapter   OutcomeAdapter // set by WithOutcomeAdapter
	asked     engine.Call    // what the engine is asked; as a field, it needs no allocation
	parent    *call          // the call that a step belongs to; nil: the call is not a step
	books     bool           // the call is a step of [StepOn]
	steps     steps
	timed     bool          // runTime is measured, because there is an Observer.End
	runTime   time.Duration // how long the function ran
}

// execute checks the key, the function and the options, and then runs w for the key.
func execute(ctx context.Context, key string, w work, opts []ExecuteOption) (Info, error) {
	c := w.common()
	c.key = strings.Clone(key) // some frameworks reuse the bytes of their strings
	if err := c.findOperation(ctx, opts); err != nil {
		return c.info(), err
	}
	r, err := c.apply(ctx, opts)
	if err != nil {
		return c.info(), c.fail(ErrConfig, err)
	}
	if r.orphaned {
		return c.info(), c.fail(ErrConfig, errNoOuterScope)
	}
	if !w.callable() {
		return c.info(), c.fail(ErrConfig, errors.New("the function must not be nil"))
	}
	if identity.Blank(c.key) {
		return c.info(), c.fail(ErrInvalidKey, errors.New("the key is blank: use a key that names the request, for example the number of an order"))
	}
	if c.typ, err = c.op.resultType(w.resultType(), c.settings); err != nil {
		return c.info(), c.fail(ErrConfig, err)
	}
	c.reportIgnored(ctx, r.ignored)
	c.former = r.former
	c.scope = r.scope
	c.inherited = r.inherited
	c.adapter = r.adapter
	if err := c.checkSharedKey(ctx); err != nil {
		return c.info(), err
	}
	if err := keepOuterPath(ctx); err != nil {
		return c.info(), err
	}
	if c.asked, err = c.locate(ctx, &r); err != nil {
		return c.info(), err
	}
	if err := c.op.engine.CheckNesting(ctx, c.asked.Key); err != nil {
		return c.info(), c.fail(ErrConfig, err)
	}
	c.asked.Settings = &c.settings.Settings
	c.asked.Task = w

	var ownerSuffix string
	if r.inherited != (span{}) && c.asked.Key == r.storedKey(c.op, c.key) {
		ownerSuffix = nestedOwnerSuffix
	}
	return c.observe(ctx, w, &c.asked, ownerSuffix)
}

// locate returns which record the call uses, and what the call stores in it.
func (c *call) locate(ctx context.Context, r *request) (engine.Call, error) {
	if c.wrap != nil && c.wrap.resumed != nil {
		k := c.wrap.resumed // this version of the program may compute another fingerprint
		if k.Fence == 0 {   // Later has stored the call, in a savepoint that may have been rolled back
			return engine.Call{Key: k.Key, Scheduled: k.Input, Resumed: true}, nil
		}
		return engine.Call{Key: k.Key, Fingerprint: k.Fingerprint, Generation: k.Generation, Input: k.Input, Resumable: true, Resumed: true}, nil
	}

	ec := engine.Call{Key: r.storedKey(c.op, c.key), Fingerprint: r.fingerprint}
	record, found, err := c.followFirstFormat(ctx, ec.Key, r)
	if err != nil && !c.settings.FailOpen {
		return ec, err
	}
	if found { // it has no input, because Resume does not look in that scope
		ec.Key = record.Key
		ec.Generation = record.Generation // if the record expires now, duplicates use the present key
		return ec, nil
	}

	ec.Key, err = c.followFormerKeys(ctx, ec.Key, r)
	if err != nil && (!c.settings.FailOpen || !errors.Is(err, ErrStore)) {
		return ec, err
	}
	if c.wrap != nil && c.wrap.input != nil {
		ec.Resumable = true
		ec.Input = c.encodeInput(ctx, ec.Key)
	}
	return ec, nil
}

// observe runs the call, and calls the Begin and End functions of its [Observer].
func (c *call) observe(ctx context.Context, w work, ec *engine.Call, ownerSuffix string) (info Info, err error) {
	info = c.info()
	if begin := c.settings.observer.Begin; begin != nil {
		if observed := begin(ctx, info); observed != nil {
			ctx = observed
		}
	}
	if end := c.settings.observer.End; end != nil {
		c.timed = true
		began := time.Now()
		defer func() {
			info.RunTime = c.runTime
			end(ctx, info, err, time.Since(began))
		}()
	}
	ec.Owner = ownerWith(c.settings.describeOwner(ctx), ownerSuffix) // ctx may carry a span that Begin started
	info, a, err := c.run(ctx, c.op.engine, w, ec)
	if err != nil && !a.Recorded && (a.Ran || a.Record.Decision == driver.DecisionUncertain) {
		c.op.expectations.resultTypes.put(runID{ec.Key, a.Record.Fence}, c.typ)
	}
	return info, err
}

// run passes the call to the engine, and turns the engine's answer into a result or an error.
func (c *call) run(ctx context.Context, e *engine.Engine, w work, ec *engine.Call) (Info, engine.Answer, error) {
	a, err := c.ask(ctx, e, ec)
	info := c.info()
	info.Fence, info.Attempt, info.Owner, info.Recorded = a.Record.Fence, a.Record.Attempt, a.Record.Owner, a.Recorded
	if a.Record.Decision != driver.DecisionUncertain {
		info.CompletedAt = a.Record.CompletedAt
	}
	if a.Ran {
		info.Ran, info.Owner = true, ec.Owner
		info.NoEffect = a.NoEffect
		return info, a, err
	}
	w.reset() // the function may have set a result in a transaction that was rolled back
	if err != nil {
		return info, a, err
	}
	if !driver.SameFingerprint(a.Record.Fingerprint, ec.Fingerprint) {
		info.Recorded = false
		return info, a, c.mismatch()
	}
	if bytes.Equal(a.Record.Outcome, movedOutcome) {
		info.Recorded = false
		return info, a, c.moved(ctx)
	}
	info.Replayed = a.Record.Decision == driver.DecisionCompleted
	return info, a, c.answer(ctx, w, ec.Key, &a.Record)
}

// ask passes the call to the engine. If the record has a former fingerprint of the request, ask
// puts that fingerprint into ec and asks again, so the engine and the drivers compare only one.
func (c *call) ask(ctx context.Context, e *engine.Engine, ec *engine.Call) (engine.Answer, error) {
	a, err := e.Execute(ctx, ec)
	if err == nil && isMergedMark(a.Record.Outcome, a.Record.Owner) {
		if err := c.removeMergedMark(ctx, ec.Key, a.Record.Fence); err != nil {
			return engine.Answer{}, err
		}
		a, err = e.Execute(ctx, ec)
	}
	if err != nil || a.Ran || driver.SameFingerprint(a.Record.Fingerprint, ec.Fingerprint) {
		return a, err
	}

	same, err := c.former.contain(a.Record.Fingerprint, c.op.fingerprintKey)
	if err != nil {
		return engine.Answer{}, c.fail(ErrConfig, err)
	}
	if !same {
		return a, nil
	}

	current := ec.Fingerprint
	ec.Fingerprint = a.Record.Fingerprint
	if a.Record.Decision == driver.DecisionCompleted {
		return a, nil
	}
	a, err = e.Execute(ctx, ec)
	if err != nil || a.Ran || !bytes.Equal(a.Record.Fingerprint, current) {
		return a, err
	}

	// The record was removed, and a duplicate has made a new one.
	ec.Fingerprint = current
	return e.Execute(ctx, ec)
}

// answer turns a record of the store into what a duplicate gets. It decodes the stored result into
// w, or returns an error.
func (c *call) answer(ctx context.Context, w work, key driver.Key, record *driver.ClaimResult) error {
	switch record.Decision {
	case driver.DecisionInFlight:
		return c.inProgress(record)
	case driver.DecisionUncertain:
		e := c.fail(ErrOutcomeUnknown, nil)
		e.Since, e.Attempt, e.Owner = record.ClaimedAt, record.Attempt, record.Owner
		if c.settings.Reconcile && c.settings.ReconcileAfter > 0 {
			e.RetryAfter = max(c.settings.UntilReconciling(record), time.Millisecond)
			e.Detail = "the function may have run, and it is too early to ask what happened; see WithReconcileAfter"
			return e
		}
		e.Final = true
		e.Detail = "the function may have run; find out what happened, and call Operation.Resolve"
		return e
	case driver.DecisionExpired:
		return c.fail(ErrKeyExpired, nil)
	case driver.DecisionCompleted:
		return c.replay(ctx, w, key, record)
	default:
		return c.fail(ErrStore, fmt.Errorf("the driver has a mistake: it answered a claim with %v", record.Decision))
	}
}

// encode returns the bytes to store for an outcome: the failure if there is one, otherwise the
// value.
func (c *call) encode(key driver.Key, value any, failed error, short bool) (stored []byte) {
	f := &c.op.format
	var whole bool
	var err error
	switch {
	case failed != nil && c.parent != nil:
		stored, err = f.StepFailure(key, c.settings.codec, failed, short)
	case failed != nil:
		stored, err = f.Failure(key, c.settings.codec, failed, short)
	case short:
		return f.Omitted(key)
	default:
		stored, whole, err = f.Result(key, c.settings.codec, c.typ, value)
	}
	if whole {
		c.reportLoss(key, c.typ, value, stored)
	}
	if err != nil {
		c.Notify(context.Background(), engine.Notice{
			Kind: engine.NoticeNotRecorded, Err: fmt.Errorf("the outcome cannot be encoded, so only the success is stored: %w", err),
		})
	}
	return stored
}
