// Package idem makes operations safe to retry.
//
// A client that gets no response to a payment sends the payment again. A message broker may deliver
// a message twice. A process may die after it has charged a card. [Execute] runs a function under a
// key that names the request, and stores the outcome. A later call with the same key gets the
// stored outcome, and its function does not run. Outcomes are kept for 24 hours, and for ever under
// [AtMostOnce]; see [WithRetention].
//
//	store, err := idemmemory.New()
//	payments, err := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict())
//	receipt, err := idem.Execute(ctx, "order-7", func(ctx context.Context) (Receipt, error) {
//		run, _ := idem.FromContext(ctx)
//		return gateway.Charge(ctx, run.StepKey("charge"), 500)
//	}, idem.On(payments))
//
// # Guarantees
//
// A process can die after the function has charged the card, and before the result is stored. No
// library can prevent that. The guarantee of the operation decides what happens next:
//
//   - [AtLeastOnce]: when the lease of the dead process has expired, the next call runs the
//     function again. So the function must be safe to run twice. For example, it passes a key on to
//     the payment provider, which then recognises a repeated charge; see [Attempt.StepKey].
//   - [AtMostOnce]: the function does not run again. Calls return [ErrOutcomeUnknown] until
//     somebody finds out what happened and records it with [Operation.Resolve]. [WithReconcile] can
//     automate this.
//   - [ExactlyOnce]: idem's record and the function's writes in the call's transaction are
//     committed or rolled back together. After a rollback, the next call runs the function. Other
//     effects are not rolled back.
//
// # Functions, steps and events
//
// [Wrap] gives a function its protection once, and takes the key from each input. Inside a function,
// [Step] remembers what has finished, so that a second run goes on after it, and [StepOn] does so in a
// transaction. [Resumable] lets another process finish a call whose own has died. [AfterCommit] and
// [Later] run what must follow a commit.
//
// # Packages
//
// The packages under drivers/ keep the records: drivers/memory in one process, drivers/sql in a
// database, drivers/mongo in MongoDB, drivers/redis in Redis or Valkey.
// The packages under transports/ protect HTTP requests,
// gRPC and Connect calls, messages and events. Package idemtest crashes your own code at every point,
// in an ordinary test. To write a driver, see package driver; package conformance tests it.
//
// # Known limits
//
// The guarantees hold only as long as the store keeps the writes that it has acknowledged.
// [Operation.Verify] checks the settings of the store. If a process loses its lease while the
// function runs, the context of the function is cancelled. A function that ignores its context then
// continues, possibly at the same time as the run of another process.
package idem

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// Execute runs fn, stores its outcome under the key, and returns it. If the key already has an
// outcome, Execute returns that outcome and does not run fn. How often fn can run for one key
// depends on the guarantee of the operation; see [AtLeastOnce], [AtMostOnce] and [ExactlyOnce]. The
// [FailurePolicy] decides which failures are stored. If another call is running the key, Execute
// returns [ErrInProgress] ([ErrOutcomeUnknown] under AtMostOnce), or waits; see [WithWait].
//
// The option [On] selects the operation. Without it, Execute takes the operation from the registry
// in ctx: the one that an [Alias] in opts names, or the default operation. See
// [ContextWithRegistry].
//
// The context of fn carries the [Attempt]; see [FromContext]. It is cancelled when ctx is
// cancelled, unless the call has [WithoutCancel]. It is also cancelled if the lease cannot be
// renewed, or after an hour ([WithMaxLease]); the cause is then [ErrLeaseLost]. If ctx ends while
// fn runs and fn succeeds all the same, its result is still stored.
//
// Execute returns one of three kinds of error:
//
//   - An [*Error] means that there is no result to return. To find out why, use [errors.Is] with a
//     reason such as [ErrInProgress]. If fn returns the *Error of another call that it made,
//     Execute returns that error unchanged. Its fields Operation and Key say which call it is
//     about.
//   - A [*ReplayedError] is the stored failure of an earlier run.
//   - Any other error is the one that fn returned, unchanged. Execute then also returns the value
//     that fn returned. Under ExactlyOnce, the error can also come from the database, if it refused
//     to commit fn's writes.
//
// Execute checks the options and the key before it asks the store. If fn panics or calls
// [runtime.Goexit], Execute handles that as a failure of [KindBug], and then lets the panic or the
// exit continue.
//
// Execute waits for fn and for the function of [WithReconcile], even if ctx has ended. Apart from
// that, it returns at most 100 ms after the end of ctx. If the store has not confirmed the outcome
// by then, Execute returns the result of fn, and continues to store the outcome in the background;
// see [Operation.Drain]. Under ExactlyOnce, it returns [ErrOutcomeUnknown] instead, and Error.Final
// is false, because the database may or may not have committed the transaction.
// An ExactlyOnce call inside a transaction waits until the store no longer uses that transaction.
//
// Execute may be called concurrently.
func Execute[T any](ctx context.Context, key string, fn func(context.Context) (T, error), opts ...ExecuteOption) (T, error) {
	t := task[T]{fn: fn}
	_, err := execute(ctx, key, &t, opts)
	return t.value, err
}

// Result is the value that a call returns, together with information about the call.
type Result[T any] struct {
	Info

	Value T
}

// ExecuteResult is like [Execute], but also returns the [Info] of the call. The Info is set even if
// the call returns an error.
func ExecuteResult[T any](ctx context.Context, key string, fn func(context.Context) (T, error), opts ...ExecuteOption) (Result[T], error) {
	t := task[T]{fn: fn}
	info, err := execute(ctx, key, &t, opts)
	return Result[T]{Value: t.value, Info: info}, err
}

// Do is like [Execute], for a function that returns only an error. If the key has a stored result, for
// example from an earlier version of the function, Do ignores it and returns nil.
func Do(ctx context.Context, key string, fn func(context.Context) error, opts ...ExecuteOption) error {
	t := task[struct{}]{}
	if fn != nil {
		t.fn = func(ctx context.Context) (struct{}, error) { return struct{}{}, fn(ctx) }
	}
	_, err := execute(ctx, key, &t, opts)
	return err
}

// task is a function and its result. It embeds [call], which holds the parts that do not depend on
// the type of the result.
type task[T any] struct {
	call

	fn    func(context.Context) (T, error)
	value T
}

// work is the interface of a task[T] for code that does not know T.
type work interface {
	engine.Task
	common() *call
	callable() bool
	result() any // a pointer to the value
	resultType() reflect.Type
	reset()
}

// Run implements [engine.Task].
func (t *task[T]) Run(ctx context.Context) (err error) {
	if t.timed {
		began := time.Now()
		defer func() { t.runTime += time.Since(began) }()
	}
	if t.op.withoutOutcomes {
		dropOutcome(ctx)
	}
	t.value, err = t.fn(ctx)
	return err
}

// Encode implements [engine.Task].
func (t *task[T]) Encode(key driver.Key, failure error, short bool) []byte {
	return t.encode(key, &t.value, failure, short)
}

func (t *task[T]) common() *call            { return &t.call }
func (t *task[T]) callable() bool           { return t.fn != nil }
func (t *task[T]) result() any              { return &t.value }
func (t *task[T]) resultType() reflect.Type { return reflect.TypeFor[T]() }

func (t *task[T]) reset() {
	var zero T
	t.value = zero
}

// Attempt is one run of an operation's function. [FromContext] returns it. Call its methods only
// while the function runs. They may be called concurrently.
type Attempt struct {
	run  *engine.Run
	step string // the path of the step whose context was passed to FromContext; empty: none
}

// FromContext returns the run that ctx belongs to. If calls are nested, it returns the innermost
// run. ok is false if ctx does not belong to a run.
func FromContext(ctx context.Context) (a *Attempt, ok bool) {
	run := engine.FromContext(ctx)
	if run == nil {
		return nil, false
	}
	return &Attempt{run: run, step: stepIn(ctx, run).path}, true
}

// call returns the call that the run belongs to.
func (a *Attempt) call() *call { return callOf(a.run) }

func callOf(run *engine.Run) *call { return run.Task.(work).common() } //nolint:forcetypeassert // this package runs nothing else

// Operation returns the alias of the operation.
func (a *Attempt) Operation() Alias { return a.call().op.alias }

// Key returns the key that was given to the call. Do not pass it on to other services, because two
// customers may use the same key; see [Attempt.DownstreamKey].
func (a *Attempt) Key() string { return a.call().key }

// Fence returns the fencing token of the run: a number that is higher than that of every earlier
// run of the key. With it, another system can refuse the writes of a run that has lost its lease:
// it stores the fence with each write, and refuses a write whose fence is lower than the stored
// one. (See M. Kleppmann, "How to do distributed locking", 2016.) The fence is 0 if the function
// runs without protection; see [WithFailOpen].
func (a *Attempt) Fence() int64 { return a.run.Fence }

// Number returns the number of this run of the key, starting with 1. It can be 1 although the
// function has run before: runs that were rolled back are not counted, and the count begins again
// when the record has expired or was deleted. It is 0 if the function runs without protection; see
// [WithFailOpen].
func (a *Attempt) Number() int { return a.run.Attempt }

// Retain sets how long the outcome of this run is kept, instead of [WithRetention] and
// [WithFailureRetention]. It returns [ErrConfig] if d is shorter than 1 ms, or if the function has
// returned.
func (a *Attempt) Retain(d time.Duration) error {
	if err := checkDuration("Retain", d); err != nil {
		return a.call().fail(ErrConfig, err)
	}
	return a.run.Retain(d)
}

// DoNotRecord makes the call return its result without storing it. Under AtLeastOnce, the next call
// runs the function again. Under AtMostOnce, the outcome of the key becomes unknown. DoNotRecord
// returns [ErrConfig] if the function has already returned. Under ExactlyOnce it always returns
// ErrConfig: to roll the transaction back, return an error from the function.
func (a *Attempt) DoNotRecord() error {
	if a.call().op.guarantee == ExactlyOnce {
		return a.call().fail(ErrConfig, errors.New("DoNotRecord cannot be used under ExactlyOnce: return an error to roll the transaction back"))
	}
	return a.run.DoNotRecord()
}

// NoEffect declares that this run has changed nothing, apart from its finished steps: for example,
// the connection to the provider could not be opened. Whatever the function returns is not stored,
// and the next call runs the function again, even under AtMostOnce. A timeout does not prove that
// there was no effect. NoEffect returns [ErrConfig] if the function has already returned. Under
// ExactlyOnce it always returns ErrConfig: return an error to roll the transaction back.
//
// NoEffect does not count if another [Step] may have had an effect: one that fails later, or that has
// failed before the step which calls NoEffect, with an error that is not permanent.
//
// In a [ReconcileFunc], NoEffect changes nothing, and neither does [Attempt.DoNotRecord].
func (a *Attempt) NoEffect() error {
	if a.call().op.guarantee == ExactlyOnce {
		return a.call().fail(ErrConfig, errors.New("NoEffect cannot be used under ExactlyOnce: return an error to roll the transaction back"))
	}
	return a.run.NoEffect(a.step)
}
