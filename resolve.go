package idem

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// Record describes what the store keeps about a key. [Operation.Inspect] returns it.
type Record struct {
	Info

	State     driver.State
	ClaimedAt time.Time     // when the last run began, by the store's clock
	LeaseLeft time.Duration // StateClaimed: how long the lease lasts unless it is renewed; 0: it has expired
	LifeLeft  time.Duration // how long the outcome, or its tombstone, is kept; RetainForever: for ever
}

// Outcome says what you found out about a key with an unknown outcome. [Succeeded], [Failed] and
// [NotRun] return one. Pass it to [Operation.Resolve], or return it from a [ReconcileFunc].
type Outcome struct {
	action driver.ResolveAction
	value  any
	err    error
}

// Succeeded says that the function ran and returned v. Duplicates get v, so it must have the type
// that the calls of [Execute] return. If the key is used with [Do], pass nil.
func Succeeded(v any) Outcome {
	if v == nil {
		v = struct{}{}
	}
	return Outcome{action: driver.ResolveCompleted, value: v}
}

// Failed says that the function ran and failed with err. Duplicates get the failure as a
// [*ReplayedError].
func Failed(err error) Outcome { return Outcome{action: driver.ResolveCompleted, err: err} }

// NotRun says that the function did not run, or that it had no effect. The next call runs it.
func NotRun() Outcome { return Outcome{action: driver.ResolveNotRun} }

// ReconcileFunc finds out what happened to a key with an unknown outcome, for example by asking the
// payment provider. It returns [Succeeded], [Failed] or [NotRun]. If it cannot find out, it returns
// an error. ctx carries the [Attempt] (see [FromContext]), whose DownstreamKey method returns the
// same keys as in the original run.
type ReconcileFunc func(ctx context.Context, key string) (Outcome, error)

// WithReconcile sets a function that finds out what happened to a key with an unknown outcome. A
// call with such a key runs f instead of returning [ErrOutcomeUnknown]. If f returns Succeeded or
// Failed, the outcome is stored, and the call returns it. If f returns NotRun, the call runs its
// function. If f fails or panics, or its process dies, the outcome stays unknown.
//
// For each key, only one call at a time calls f. That call holds a lease, which is renewed while f
// runs. Calls with different keys may call f concurrently. Other calls with the same key behave as
// if the function were running: they return an error, or wait if they have [WithWait]. ExactlyOnce
// operations refuse this option. By default, an outcome stays unknown until you call
// [Operation.Resolve] or [Operation.Forget], or its record expires.
func WithReconcile(f ReconcileFunc) Option {
	return settingOption(func(s *settings, op *Operation) error {
		switch {
		case op.guarantee == ExactlyOnce:
			return errors.New("WithReconcile: the database knows what happened to an ExactlyOnce call: leave the option out")
		case !op.caps.Features.Has(driver.FeatureReconcile):
			return fmt.Errorf("WithReconcile needs a driver with driver.FeatureReconcile, unlike %s: leave it out or use another driver", op.caps.Name)
		}
		s.reconcile, s.Reconcile = f, true
		return errIfNil("WithReconcile", f == nil)
	})
}

// Inspect returns the record of a key, and does not change it. ok is false if the store has no
// record of the key.
func (op *Operation) Inspect(ctx context.Context, key string, opts ...KeyOption) (rec Record, ok bool, err error) {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return Record{}, false, err
	}
	r, ok, err := t.inspect(ctx)
	if err != nil || !ok {
		return Record{}, false, err
	}
	info := Info{
		Operation: op.alias, Guarantee: r.Guarantee, Key: key, Fence: r.Fence, Attempt: r.Attempt, Owner: r.Owner,
		Recorded: r.State == driver.StateCompleted, CompletedAt: r.CompletedAt,
	}
	return Record{Info: info, State: r.State, ClaimedAt: r.ClaimedAt, LeaseLeft: r.LeaseLeft, LifeLeft: r.LifeLeft}, true, nil
}

// Resolve records what you found out about a key with an unknown outcome. It returns
// [ErrInProgress] if a call is running the key. It returns [ErrConfig] if the key has no record, if
// its outcome is known, or if the record no longer has the fence passed to [IfFence]. After Resolve
// succeeds, the earlier run can no longer change the record, even if its process is still alive.
//
// Operations with [WithLocalCache] in other processes may return an earlier outcome for up to
// [LocalCacheAge].
func (op *Operation) Resolve(ctx context.Context, key string, o Outcome, opts ...KeyOption) error {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return err
	}
	p := driver.ResolveParams{Action: o.action, Retention: op.defaults.Retention, Tombstone: op.defaults.Tombstone}
	if o.action == driver.ResolveNotRun {
		p.Retention = op.defaults.HalfDoneRetention()
		return t.resolve(ctx, p)
	}
	if o.err != nil && op.defaults.FailureRetention > 0 {
		p.Retention = op.defaults.FailureRetention
	}
	if p.Outcome, _, err = t.encodeOutcome(t.stored, o); err != nil {
		return t.fail(ErrConfig, err)
	}
	return t.resolve(ctx, p)
}

// Forget deletes the record of a key, whatever its outcome is. The next call runs the function as
// if the key were new, which may move money a second time. Forget returns [ErrInProgress] if a call
// is running the key. It returns nil if there is no record.
//
// To repeat a function whose outcome is unknown, use [Operation.Resolve] with [NotRun] instead. A
// slow owner may store its outcome at the last moment. Resolve keeps that outcome; Forget deletes it.
//
// Forget cannot see a running ExactlyOnce call, because its record is not committed yet. Forget
// then returns nil, and the call stores its outcome afterwards. If ctx carries a transaction of the
// operation's store, Forget takes effect when that transaction is committed.
//
// Other operations and other processes that have [WithLocalCache] may return the old outcome from
// memory for up to [LocalCacheAge].
func (op *Operation) Forget(ctx context.Context, key string, opts ...KeyOption) error {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return err
	}
	if t.doubtful {
		return t.fail(ErrConfig, errDoubtful)
	}
	return t.resolve(ctx, driver.ResolveParams{Action: driver.ResolveForget})
}

// target is the record that [Operation.Inspect], Resolve or Forget reads or changes.
type target struct {
	call

	stored driver.Key
	fence  int64 // the fence that the record must have; 0: any

	doubtful bool // see errDoubtful
}

func (op *Operation) target(ctx context.Context, key string, opts []KeyOption) (*target, error) {
	if !op.built() {
		return nil, configError("", "the operation is nil or was not made by NewOperation: make one")
	}
	t := &target{call: call{op: op, settings: &op.defaults, key: key}}
	if identity.Blank(key) {
		return nil, t.fail(ErrInvalidKey, errors.New("the key is blank"))
	}
	var r request
	for _, o := range opts {
		if o == nil {
			return nil, t.fail(ErrConfig, errNilOption)
		}
		if err := r.add(o, op); err != nil {
			return nil, t.fail(ErrConfig, err)
		}
	}
	t.stored, t.fence = r.storedKey(op, key), r.fence
	return t, t.followFirstFormat(ctx, &r, opts)
}

func (t *target) inspect(ctx context.Context) (driver.Record, bool, error) {
	i, ok := driver.As[driver.Inspector](t.op.driver)
	if !ok {
		return driver.Record{}, false, t.unsupported("driver.Inspector")
	}
	res, err := i.Inspect(ctx, driver.InspectParams{Key: t.stored})
	if err != nil {
		return driver.Record{}, false, t.Error(engine.StoreProblem(ctx, err))
	}
	return res.Record, res.Found, nil
}

// resolve changes the record as p says.
func (t *target) resolve(ctx context.Context, p driver.ResolveParams) error {
	r, ok := driver.As[driver.Resolver](t.op.driver)
	if !ok {
		return t.unsupported("driver.Resolver")
	}
	defer t.op.engine.Forget(t.stored)
	p.Key, p.Fence, p.Format = t.stored, t.fence, engine.RecordFormat
	if p.Fence == 0 {
		rec, found, err := t.inspect(ctx)
		if err != nil {
			return err
		}
		if !found {
			return t.notResolved(p, driver.ResolveResult{})
		}
		p.Fence = rec.Fence
	}
	res, err := r.Resolve(ctx, p)
	if err != nil {
		return t.Error(engine.StoreProblem(ctx, err))
	}
	if res.Applied {
		return nil
	}
	return t.notResolved(p, res)
}

// notResolved returns the reason why the store did not change the record. It returns nil if there
// was no record to forget. The ResolveResult describes the record's current state.
func (t *target) notResolved(p driver.ResolveParams, now driver.ResolveResult) error {
	switch {
	case now.State == 0 && p.Action == driver.ResolveForget:
		return nil
	case now.State == 0:
		return t.fail(ErrConfig, errors.New("there is no record to resolve: the key has not run, or it has expired"))
	case now.State == driver.StateClaimed && now.LeaseLeft > 0:
		e := t.inProgress(&driver.ClaimResult{LeaseLeft: now.LeaseLeft})
		e.Reason, e.Detail = ErrInProgress, "" // even under AtMostOnce
		return e
	case now.Fence != p.Fence:
		return t.fail(ErrConfig, fmt.Errorf("the record has the fence %d now, not %d: look at it again", now.Fence, p.Fence))
	}
	return t.fail(ErrConfig, fmt.Errorf("the record is %v: only an unknown outcome can be resolved: use Forget to delete a record", now.State))
}

func (t *target) unsupported(ability string) error {
	e := t.fail(ErrConfig, fmt.Errorf("the driver %s does not implement %s: use another driver", t.op.caps.Name, ability))
	e.Err = errors.ErrUnsupported
	return e
}
