package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/format/outcome"
)

// Transient marks err as a failure that's never stored. It returns nil if err is nil.
func Transient(err error) error {
	if err == nil {
		return nil
	}
	return &failure.MarkedError{Err: err, Kind: driver.KindInfrastructure}
}

// Permanent marks err as the request's final result. It returns nil if err is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	var marked error = &failure.MarkedError{Err: err, Kind: driver.KindDomain}
	_ = outcome.Guard(func() error { // the methods of err may panic
		marked = failure.Permanent(err)
		return nil
	})
	return marked
}

// Classifier decides what a failure means under the settings of an operation or a call.
type Classifier struct {
	Op     *Operation
	config *Config
}

// Classifier returns the classifier for the operation's defaults.
func (op *Operation) Classifier() Classifier { return Classifier{Op: op, config: &op.Defaults} }

// Classifier returns the classifier for the call's own options.
func (r *Reporter) Classifier() Classifier { return Classifier{Op: r.Op, config: r.Config} }

// Verdict decides whether a failure is permanent from err and the state of ctx. Unlike judge, it
// ignores what happened in the run and sends no notices.
func (c Classifier) Verdict(ctx context.Context, err error) engine.Verdict {
	if c.DeclaredKind(ctx, err) == driver.KindDomain {
		return engine.DeclaredPermanent
	}
	return engine.NotPermanent
}

// IsKnownTransient reports whether a mark, a classifier, or package failure recognizes err
// as transient. An error that is transient only because it is undeclared doesn't count.
func (c Classifier) IsKnownTransient(err error) bool {
	// If idem itself marked err as transient because it contains unfinished steps (see
	// idem.Transient), classify those steps' errors instead. Such a mark doesn't mean that there is an
	// outage.
	if stepErrors := failure.UnfinishedSteps(err); stepErrors != nil {
		return slices.ContainsFunc(stepErrors, c.IsKnownTransient)
	}
	return c.LikelyKind(context.Background(), err) == driver.KindInfrastructure
}

// StoresFailures reports whether the engine stores permanent failures under these settings.
func (c Classifier) StoresFailures() bool {
	return engine.Decide(c.Op.Guarantee, c.config.Policy, engine.FailedDomain) == engine.Store
}

// DeclaredKind returns the kind that the rules of idem.ClassifierFunc give err, or KindUnknown if it's
// undeclared.
func (c Classifier) DeclaredKind(ctx context.Context, err error) driver.FailureKind {
	return c.guard(ctx, err, func() driver.FailureKind {
		// These two checks come before the program's own declarations. A cancellation, a provider's
		// complaint about a reused key, or a nested call that's still in progress doesn't show how
		// the request ended, so storing one as the outcome could make a customer pay again.
		if IsInterrupted(ctx, err) || failure.IsKeyConflict(err) {
			return driver.KindInfrastructure
		}
		if kind := ClassifyNestedCallError(err); kind != driver.KindUnknown {
			return kind
		}
		return c.ownKind(err)
	})
}

// ownKind returns the kind that the program gave err by marking, classifying, or registering it, in
// that order of precedence.
func (c Classifier) ownKind(err error) driver.FailureKind {
	if kind := failure.Marked(err); kind != driver.KindUnknown {
		return kind
	}
	if f := c.config.Classify; f != nil {
		if kind := f(err); kind == driver.KindDomain || kind == driver.KindInfrastructure || kind == driver.KindBug {
			return kind
		}
	}
	if c.Op.Format.Knows(err) {
		return driver.KindDomain
	}
	return driver.KindUnknown
}

// LikelyKind is like DeclaredKind, but also recognizes the errors of common clients. That tells an
// outage from a refusal, but it's only a guess, so it never decides what's stored.
func (c Classifier) LikelyKind(ctx context.Context, err error) driver.FailureKind {
	if kind := c.DeclaredKind(ctx, err); kind != driver.KindUnknown {
		return kind
	}
	return c.guard(ctx, err, func() driver.FailureKind {
		// These come from a nested call whose function has run and may have succeeded.
		if errors.Is(err, api.ErrResultOmitted) || errors.Is(err, api.ErrKeyExpired) {
			return driver.KindInfrastructure
		}
		return failure.Classify(err)
	})
}

// guard returns the result of classify, or KindBug if a classifier or one of err's methods panics.
func (c Classifier) guard(ctx context.Context, err error, classify func() driver.FailureKind) driver.FailureKind {
	kind := driver.KindBug
	panicked := outcome.Guard(func() error {
		kind = classify()
		return nil
	})
	if panicked != nil {
		// The panic's value may contain data, so only the error's type is logged.
		c.Op.ReporterFor("").LogOnce(ctx, engine.NoticeUnclassified.String(),
			fmt.Sprintf("a classifier or one of the error's methods panicked on a %T, so the failure counts as a bug and is not stored", err))
	}
	return kind
}

// IsDeclaredPermanent reports whether the program marked, classified, or registered err as permanent.
func (c Classifier) IsDeclaredPermanent(err error) bool {
	return c.ownKind(err) == driver.KindDomain
}

// ClassifyNestedCallError classifies the idem errors that must never be stored as an outcome, such
// as ErrInProgress from a nested call. It returns KindUnknown for all other errors.
func ClassifyNestedCallError(err error) (kind driver.FailureKind) {
	_ = outcome.Guard(func() error {
		for _, bug := range [...]error{api.ErrConfig, api.ErrInvalidKey, api.ErrUnreadable, api.ErrOtherRequest, driver.ErrInvalid} {
			if errors.Is(err, bug) {
				kind = driver.KindBug
				return nil
			}
		}
		for _, transient := range [...]error{api.ErrInProgress, api.ErrOutcomeUnknown, api.ErrStore, api.ErrLeaseLost} {
			if errors.Is(err, transient) {
				kind = driver.KindInfrastructure
			}
		}
		return nil
	})
	return kind
}

// IsInterrupted reports whether err is just the result of a cancellation. It also checks the causes
// that the enclosing runs hide, because a function may use its caller's context instead of its own.
func IsInterrupted(ctx context.Context, err error) bool {
	if failure.Interrupted(ctx, err) {
		return true
	}
	run := engine.FromContext(ctx)
	return run != nil && ctx.Err() != nil && IsInterrupted(run.Caller(), err)
}

// A decline can be the cause of a cancellation in two ways. If it comes from outside a call, it
// belongs to another request, so the call hides it from its function. If the function itself
// cancels its steps or nested calls with a decline, it has to get that decline back. Otherwise, it
// would fail transiently, and Resume would pay an order that it meant to stop.

// HidesCause implements [engine.Origin].
func (r *Reporter) HidesCause(cause error) (hides bool) {
	if cause == context.Canceled || cause == context.DeadlineExceeded { //nolint:errorlint // there is no cause
		return false
	}
	c := Classifier{Op: r.Op, config: cmp.Or(r.Config, &r.Op.Defaults)}
	if r.Parent != nil || c.config.CommitsStep {
		return false
	}
	_ = outcome.Guard(func() error { // the methods of cause may panic
		hides = c.IsDeclaredPermanent(cause) || r.Op.Format.Knows(cause) || errors.As(cause, new(*api.ReplayedError))
		return nil
	})
	return hides
}
