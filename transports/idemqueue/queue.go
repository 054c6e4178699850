package idemqueue

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/transports/internal/delivery"
	"github.com/idem-go/idem/transports/internal/handler"
)

// Action is what to do with a message.
type Action uint8

// The actions. The zero value is not a valid action.
const (
	Ack        Action = 1 // acknowledge the message: it is done
	Retry      Action = 2 // deliver the message again, after the delay
	DeadLetter Action = 3 // set the message aside for a person: another delivery would not help
)

// String returns the action's name.
func (a Action) String() string {
	switch a {
	case Ack:
		return "Ack"
	case Retry:
		return "Retry"
	case DeadLetter:
		return "DeadLetter"
	}
	return "Action(" + strconv.Itoa(int(a)) + ")"
}

// Decision says what to do with a message, and why.
type Decision struct {
	Action Action
	Delay  time.Duration // for Retry: when to deliver again; 0: after the broker's usual delay, or after [Pause]
	Err    error         // why the handler failed or did not run; nil: it succeeded
}

// FirstKey returns a function that calls the functions in keys in their order, and returns the
// first key that one of them finds. Use it, for example, to take the key from a header, and from
// the payload if the header is missing. The message ID of a broker is a weak key: it is the same in
// all deliveries of a message, but not if the producer sends the message twice.
func FirstKey[M any](keys ...idem.KeyFunc[M]) idem.KeyFunc[M] {
	return func(m M) (string, error) {
		var failures []error
		for _, key := range keys {
			k, err := key(m)
			if err == nil && k != "" {
				return k, nil
			}
			failures = append(failures, err)
		}
		return "", errors.Join(failures...)
	}
}

// Handler returns a function that runs fn once for each key, as a call of the operation op, and
// says what to do with the message. Handler returns an [*idem.Error] whose Reason is
// [idem.ErrConfig] if an argument is invalid. If fn panics, the panic propagates to the caller.
//
// By default, a failure releases the key of an AtLeastOnce operation (idem.PolicyRelease), so that
// fn runs again when the message is delivered again. To store failures, pass
// idem.WithFailurePolicy(idem.PolicyCache) in opts; setting that policy on the operation has no
// effect here.
//
// While the store does not answer, the returned function keeps the message and tries again, with
// pauses that grow from 100 ms to 5 s. It gives up shortly before the deadline of ctx, or when ctx
// is cancelled. Keeping the message avoids redeliveries, which brokers limit. It also pauses a
// consumer that reaches its limit of unacknowledged messages.
//
// The name says what fn does. It is stored, and separates the keys of fn from those of the other
// handlers of op; see [idem.Wrap]. Give each handler its own name: otherwise one handler skips the
// messages that another has handled.
func Handler[M any](
	op *idem.Operation, name string, key idem.KeyFunc[M], fn func(context.Context, M) error, opts ...idem.WrapOption,
) (func(context.Context, M) Decision, error) {
	if fn == nil {
		return nil, errNoHandler
	}
	handle, err := process(op, name, key, func(ctx context.Context, m M) (struct{}, error) { return struct{}{}, fn(ctx, m) }, Ack, opts)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, m M) Decision {
		_, d := handle(ctx, m)
		return d
	}, nil
}

// Processor is like [Handler], but for a function with a result, for example messages to publish.
// If a message is delivered again, the returned function returns the stored result. So if a
// consumer dies before it has published the result, the result can be published after the
// redelivery. If the result was too large to store or could not be encoded, the next delivery of
// the message gets the decision DeadLetter, because nobody knows whether the result was used.
func Processor[M, Out any](
	op *idem.Operation, name string, key idem.KeyFunc[M], fn func(context.Context, M) (Out, error), opts ...idem.WrapOption,
) (func(context.Context, M) (Out, Decision), error) {
	if fn == nil {
		return nil, errNoHandler
	}
	return process(op, name, key, fn, DeadLetter, opts)
}

var errNoHandler = &idem.Error{Reason: idem.ErrConfig, Detail: "idemqueue: the handler is nil"}

// process implements [Handler] and [Processor]. omitted is the action if the function has succeeded
// but its result was not stored.
func process[M, Out any](
	op *idem.Operation, name string, key idem.KeyFunc[M], fn func(context.Context, M) (Out, error), omitted Action, opts []idem.WrapOption,
) (func(context.Context, M) (Out, Decision), error) {
	op, opts, err := handler.ForRedelivery(op, opts)
	if err != nil {
		return nil, err
	}
	wrapped, err := idem.WrapResult(op, name, key, func(ctx context.Context, m M) (Out, error) {
		out, err := fn(ctx, m)
		if err == nil && delivery.Nacked(ctx) {
			err = delivery.ErrNacked
		}
		return out, err
	}, opts...)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, m M) (out Out, d Decision) {
		outlast(ctx, func() error {
			res, err := wrapped(ctx, m)
			out = res.Value
			d = decide(ctx, op, res.Info, err)
			if d.Action == Ack && errors.Is(err, idem.ErrResultOmitted) {
				d.Action = omitted
			}
			return reasonToKeep(ctx, m, res.Info, d)
		})
		return out, d
	}, nil
}

// decide returns the decision for a message whose call ended with err. If the handler ran, err is
// its error, and may be the [*idem.Error] of a call that the handler made with another key.
func decide(ctx context.Context, op *idem.Operation, info idem.Info, err error) Decision {
	g := op.Guarantee()
	e, ok := err.(*idem.Error) //nolint:errorlint // errors.As could find the error of another key
	switch {
	case err == nil:
		return Decision{Action: Ack}
	case info.Ran && g == idem.AtMostOnce && !info.NoEffect, // a redelivery would not run it
		info.Ran && ctx.Err() == nil && isBug(op, err): // it would fail again
		return Decision{Action: DeadLetter, Err: err}
	case info.Ran:
		return Decision{Action: Retry, Delay: delay(err), Err: err}
	case isReplayed(err): // the failure is stored, so a redelivery would return it again
		return Decision{Action: DeadLetter, Err: err}
	case !ok: // the database refused to commit what the handler wrote
		return Decision{Action: Retry, Err: err}
	case isAny(e.Reason, idem.ErrKeyExpired, idem.ErrResultOmitted),
		errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.Final && g == idem.AtMostOnce:
		return Decision{Action: Ack, Err: err}
	case isAny(e.Reason, idem.ErrMismatch, idem.ErrInvalidKey), errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.Final:
		return Decision{Action: DeadLetter, Err: err}
	}
	return Decision{Action: Retry, Delay: delay(err), Err: err}
}

// isBug reports whether the handler will keep failing until somebody corrects the program.
// [idem.ErrUnreadable] does not count, because another running version of the program may be able
// to read the stored outcome.
func isBug(op *idem.Operation, failure error) bool {
	return op.Classify(failure) == idem.KindBug && !errors.Is(failure, idem.ErrUnreadable)
}

func isReplayed(err error) bool {
	_, ok := err.(*idem.ReplayedError) //nolint:errorlint // errors.As could find the error of another key
	return ok
}

// delay returns when to deliver a message again, or 0 if err does not say. err may come from the
// call itself or from a call that the handler made.
func delay(err error) time.Duration {
	e, ok := errs.As[*idem.Error](err)
	switch {
	case !ok:
		return 0
	case errors.Is(e.Reason, idem.ErrStore):
		return longestPause
	}
	return max(e.RetryAfter, e.LeaseLeft) // wait out the lease, because brokers limit the number of deliveries
}

func isAny(err error, targets ...error) bool {
	for _, t := range targets {
		if errors.Is(err, t) {
			return true
		}
	}
	return false
}
