package idemqueue

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/idem-go/idem"
)

// Action is what to do with a message.
type Action uint8

// The actions. The zero value is not a valid action.
const (
	Ack        Action = 1 // acknowledge the message: it is done
	Retry      Action = 2 // deliver the message again, after the delay
	DeadLetter Action = 3 // set the message aside for an operator: another delivery would not help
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
// effect here. An error that is marked with [idem.Permanent] makes the message a dead letter.
//
// Dead letters, acknowledgements of unknown outcomes and repeated failures are logged with the key
// and the reason, and sent to the observer of op; see [idem.NoticeDeadLetter].
//
// While the store does not answer, the returned function keeps the message and tries again, with a
// backoff that grows from 100 ms to 5 s. It gives up shortly before the deadline of ctx, or when ctx
// is cancelled. Keeping the message avoids redeliveries, which brokers limit. It also pauses a
// consumer that reaches its limit of unacknowledged messages.
//
// A warning is logged after a few seconds of such an outage. The outage still uses up a delivery if
// it makes a running handler fail, or if the consumer is stopped while it keeps the message.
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
	c, err := newConsumer(op, name, key, func(ctx context.Context, m M) (struct{}, error) { return struct{}{}, fn(ctx, m) }, Ack, opts)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, m M) Decision {
		_, d := c.handle(ctx, m)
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
	c, err := newConsumer(op, name, key, fn, DeadLetter, opts)
	if err != nil {
		return nil, err
	}
	return c.handle, nil
}

var errNoHandler = configError("the handler is nil")
