package idem

import (
	"cmp"
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/outcome"
)

// ClassifierFunc returns the kind of a failure. The kind decides whether the failure is stored; see
// [FailurePolicy]. Set a classifier with [WithClassifier].
//
// Return [KindUnknown] for an error that the classifier does not know. The next classifier then
// decides. The order is: the classifier of the call, the classifier of the operation, the errors
// that the operation names with [Replayable] or [ReplayableSentinel] (they are KindDomain), and the
// default.
//
// The default recognises the errors of common clients by what they carry, such as an SQLSTATE, an
// HTTP or gRPC status, or a method Temporary; docs/failures.md lists the clients. It returns
//
//   - KindInfrastructure for context errors, timeouts, network and connection errors, a full or
//     failing disk, a server that is overloaded, locked or failing, and every error whose method
//     Retryable() bool returns true;
//   - KindBug for a statement or command that the database does not understand, and for a
//     transaction that is used after it has ended;
//   - KindDomain for a violated constraint, and for a request that a service has rejected.
//
// An error that nobody knows is KindDomain, and is reported with [NoticeUnclassified]. But if the
// context of the function has ended, such an error is KindInfrastructure.
//
// Some failures bypass the classifiers. If the context of the function has ended, an error that is
// or wraps its [context.Cause] is always KindInfrastructure. Otherwise, an error from [Transient] or
// [Permanent] has the kind that it states. A panic is always KindBug, including a panic in a
// classifier or in a method of the error. An [*Error] from a nested call is KindBug if the program
// must be corrected ([ErrConfig], [ErrInvalidKey], [ErrUnreadable]), and KindInfrastructure if the
// nested call may succeed later ([ErrInProgress], [ErrOutcomeUnknown], [ErrStore], [ErrLeaseLost]).
type ClassifierFunc func(error) FailureKind

// WithClassifier sets a function that returns the kind of a failure. The classifier of the call is
// asked first, then that of the operation, then the default; see [ClassifierFunc]. Default: no
// classifier of your own.
func WithClassifier(f ClassifierFunc) Option {
	return settingOption(func(s *settings, _ *Operation) error {
		next := s.classifier
		s.classifier = func(err error) FailureKind {
			if kind := f(err); kind != KindUnknown || next == nil {
				return kind
			}
			return next(err)
		}
		return errIfNil("WithClassifier", f == nil)
	})
}

// Transient marks err as a failure that may not recur ([KindInfrastructure]), so it is never
// stored. Under AtMostOnce, the outcome of the key becomes unknown. The returned error wraps err and
// has the same text. Transient returns nil if err is nil.
func Transient(err error) error { return mark(err, KindInfrastructure) }

// Permanent marks err as the answer to the request ([KindDomain]), so duplicates get it if the
// operation stores failures. The returned error wraps err and has the same text. Permanent returns
// nil if err is nil. If an error is marked more than once, the outermost mark counts.
func Permanent(err error) error { return mark(err, KindDomain) }

func mark(err error, kind FailureKind) error {
	if err == nil {
		return nil
	}
	return &failure.MarkedError{Err: err, Kind: kind}
}

// IsDomain implements [engine.Task].
func (c *call) IsDomain(ctx context.Context, err error) bool {
	if kind := c.classify(ctx, err); kind != KindUnknown {
		return kind == KindDomain
	}
	if failure.Ended(ctx) { // the error may be the interruption in other words
		return false
	}
	if attempt, ok := FromContext(ctx); ok && c.storesFailures() && !attempt.run.StoresNothing() {
		attempt.call().reportUnclassified(ctx, err)
	}
	return true
}

// storesFailures reports whether the call stores a failure of KindDomain.
func (c *call) storesFailures() bool {
	return engine.Decide(c.op.guarantee, c.settings.Policy, engine.FailedDomain) == engine.Store
}

// classify returns the kind of the failure of a function that ran with ctx, or KindUnknown if nobody
// knows the error. If a classifier panics, the kind is KindBug.
func (c *call) classify(ctx context.Context, err error) FailureKind {
	kind := KindBug
	_ = outcome.Guard(func() error {
		kind = c.askClassifiers(ctx, err)
		return nil
	})
	return kind
}

func (c *call) askClassifiers(ctx context.Context, err error) FailureKind {
	if failure.Interrupted(ctx, err) {
		return KindInfrastructure
	}
	if kind := cmp.Or(classifyNested(err), failure.Marked(err)); kind != KindUnknown {
		return kind
	}
	if f := c.settings.classifier; f != nil {
		switch kind := f(err); kind {
		case kindReplayableOnly:
			if c.op.format.Knows(err) {
				return KindDomain
			}
			return KindInfrastructure
		case KindDomain, KindInfrastructure, KindBug:
			return kind
		case KindUnknown:
		}
	}
	if c.op.format.Knows(err) {
		return KindDomain
	}
	kind := cmp.Or(failure.Classify(err), classifyByDriver(c.op.driver, err))
	if kind == KindUnknown && errors.As(err, new(*ReplayedError)) { // the stored failure of a nested call
		return KindDomain
	}
	return kind
}

// classifyNested classifies the idem errors that must never be stored as an outcome, such as
// ErrInProgress from a nested call. It returns KindUnknown for all other errors.
func classifyNested(err error) (kind FailureKind) {
	_ = outcome.Guard(func() error {
		for _, bug := range [...]error{ErrConfig, ErrInvalidKey, ErrUnreadable, errStepOfAnother, driver.ErrInvalid} {
			if errors.Is(err, bug) {
				kind = KindBug
				return nil
			}
		}
		for _, transient := range [...]error{ErrInProgress, ErrOutcomeUnknown, ErrStore, ErrLeaseLost} {
			if errors.Is(err, transient) {
				kind = KindInfrastructure
			}
		}
		return nil
	})
	return kind
}

// kindReplayableOnly is the result of [ReplayableOnly]. The operation replaces this placeholder
// with the real kind, because only the operation knows which errors are replayable.
const kindReplayableOnly FailureKind = 255

// ReplayableOnly is a classifier that stores fewer failures than the default. An error is
// KindDomain only if the operation names it with [Replayable] or [ReplayableSentinel]; every other
// error is KindInfrastructure. Pass ReplayableOnly to [WithClassifier]. Do not call it yourself: it
// returns a placeholder that only an operation can interpret.
func ReplayableOnly(error) FailureKind { return kindReplayableOnly }

// Classify returns the kind that the operation would assign to err if a function returned it. It
// asks the classifiers in the order that [ClassifierFunc] describes, without the classifier of a
// call.
func (op *Operation) Classify(err error) FailureKind {
	c := call{op: op, settings: &op.defaults}
	return cmp.Or(c.classify(context.Background(), err), KindDomain)
}

// Records reports whether the operation stores err if a function returns it, and replays it to
// duplicates. Only failures of [KindDomain] are stored, and none under ExactlyOnce, [PolicyRelease]
// or [PolicyHold]. Inside a function, use [Operation.RecordsContext].
func (op *Operation) Records(err error) bool { return op.RecordsContext(context.Background(), err) }

// RecordsContext is like [Operation.Records], for a function that runs with the context ctx. It
// also returns false if the end of ctx may have caused the failure, and it sends
// [NoticeUnclassified]. Transports call it to decide whether to store their response to a failure.
func (op *Operation) RecordsContext(ctx context.Context, err error) bool {
	c := call{op: op, settings: &op.defaults}
	return c.storesFailures() && c.IsDomain(ctx, err)
}
