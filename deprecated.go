package idem

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/keypath"
)

// KeyPath returns a [KeyFunc] that takes the key from a path such as "order.id". Each part is the
// JSON or Go name of a field, or the key of a map. The path must lead to a string, an integer, a
// [fmt.Stringer] or an [encoding.TextMarshaler]. KeyPath returns [ErrConfig] if In has no such path.
//
// Deprecated: use [KeyOf], which the compiler checks.
func KeyPath[In any](path string) (KeyFunc[In], error) {
	key, err := keypath.New[In](path)
	if err != nil {
		return nil, configError("", "KeyPath(%q): %w", path, err)
	}
	return key, nil
}

// WithoutOutcomes makes an AtMostOnce operation store neither results nor failures. Each duplicate
// gets [ErrOutcomeUnknown].
//
// Deprecated: call [Attempt.DoNotRecord] in the function.
func WithoutOutcomes() OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		if op.guarantee != AtMostOnce {
			return errors.New("WithoutOutcomes is only for AtMostOnce: leave it out")
		}
		op.withoutOutcomes = true
		return nil
	})
}

// skipStoringOutcome implements [WithoutOutcomes] for the run of ctx.
func skipStoringOutcome(ctx context.Context) {
	if run := engine.FromContext(ctx); run.Step == nil {
		_ = run.DoNotRecord() // fails only after the function has returned
	}
}

// Extend does not change the lease, which is renewed while the function runs. It returns
// [ErrLeaseLost] if the lease is lost or the function has returned, and an error that wraps
// [errors.ErrUnsupported] if the run has no lease.
//
// Deprecated: leave it out. To outlast a longer outage of the store, raise [WithLeaseTTL].
func (a *Attempt) Extend(_ context.Context, d time.Duration) error {
	c := a.call()
	if err := checkDuration("Extend", d); err != nil {
		return c.newError(ErrConfig, err)
	}

	switch {
	case a.run.Ended():
		return c.newError(ErrLeaseLost, errors.New("the function has returned"))
	case c.op.guarantee == ExactlyOnce || a.Fence() == 0:
		return &Error{Reason: ErrConfig, Operation: c.op.alias, Key: c.key, Detail: "there is no lease to extend", Err: errors.ErrUnsupported}
	case a.run.Err() != nil && errors.Is(context.Cause(a.run), ErrLeaseLost):
		return context.Cause(a.run)
	}
	return nil
}

// IfFence makes [Operation.Resolve] and [Operation.Forget] change the record only if it still has
// the fence n. Take n from [Operation.Inspect]: this keeps you from overwriting a run that began
// after you inspected the record. [Execute] rejects this option. Default: the fence that the record
// has now.
//
// A run keeps its fence when it stores its outcome. Forget notices such an outcome only if this
// operation has recently inspected the record; [IfUnchanged] always does.
//
// Deprecated: use [IfUnchanged], which also notices an outcome that arrived after Inspect.
func IfFence(n int64) KeyOption { return fenceOption(n) }

// Records is like [Operation.RecordsContext] with [context.Background].
//
// Deprecated: use [Operation.RecordsContext]. Inside a function, Records can give the wrong answer,
// because it knows neither the function's context nor the earlier runs of the key.
func (op *Operation) Records(err error) bool { return op.RecordsContext(context.Background(), err) }

// classifyByDriver asks a driver that implements [driver.Classifier].
func classifyByDriver(d driver.Driver, err error) FailureKind {
	if classifier, ok := driver.As[driver.Classifier](d); ok {
		return classifier.Classify(driver.ClassifyParams{Err: err}).Kind
	}
	return KindUnknown
}
