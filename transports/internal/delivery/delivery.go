// Package delivery lets the adapter of a broker tell package idemqueue how a message may wait, what its
// handler has told the broker, and when the consumer is stopped.
package delivery

import (
	"context"
	"errors"

	"github.com/idem-go/idem"
)

// Keeping says in which situations a consumer keeps a message, instead of returning it to the broker.
type Keeping uint8

// The values of Keeping.
const (
	ForStore       Keeping = iota // while the store is unavailable
	ForStoreAndKey                // also while another call runs the key; for brokers that count each redelivery
	Never                         // for brokers that postpone a message without counting a delivery
)

type keepingKey struct{}

// WithKeeping returns a context that carries k.
func WithKeeping(ctx context.Context, k Keeping) context.Context {
	return context.WithValue(ctx, keepingKey{}, k)
}

// amqpDelivery matches a message of RabbitMQ. [KeepingOf] recognises such a message by its methods, because idemrabbitmq.Settle
// gets the message only after the handler has returned, which is too late to call [WithKeeping].
type amqpDelivery interface {
	Nack(multiple, requeue bool) error
	Reject(requeue bool) error
}

// KeepingOf returns in which situations the consumer keeps the message.
func KeepingOf[M any](ctx context.Context, message M) Keeping {
	if _, ok := any(message).(amqpDelivery); ok {
		return ForStoreAndKey
	}
	k, _ := ctx.Value(keepingKey{}).(Keeping)
	return k
}

// The failures of a handler that has told the broker what to do, and has returned nil.
var (
	ErrNacked   = idem.Transient(errors.New("handler requested redelivery"))
	ErrRejected = idem.Transient(errors.New("handler rejected the message"))
)

// Message is what only the adapter knows about a message. Each function may be nil. err is the error of the handler.
type Message struct {
	Name      func() string        // identifies the message for an operator, without its content
	Nacked    func() bool          // the handler has refused the message, so it has failed even if it returns nil
	Rejected  func(err error) bool // the handler has said that the message is not to be delivered again
	Postponed func(err error) bool // the handler has asked for a later delivery, which is no failure

	Content []byte // tells messages with the same name apart; nil: the name is unique
}

type messageKey struct{}

// WithMessage returns a context that carries m.
func WithMessage(ctx context.Context, m Message) context.Context {
	return context.WithValue(ctx, messageKey{}, m)
}

// MessageOf returns the argument of [WithMessage], or the zero value.
func MessageOf(ctx context.Context) Message {
	m, _ := ctx.Value(messageKey{}).(Message)
	return m
}

// ForHandler returns the context for the handler of a message. If the handler passes other messages to package
// idemqueue, those messages are a part of its work: the [Message] in ctx does not describe them, and stopping the consumer
// does not keep their handlers from beginning.
func ForHandler(ctx context.Context) context.Context { return handlerContext{ctx} }

type handlerContext struct {
	context.Context //nolint:containedctx // it is a context itself
}

func (c handlerContext) Value(key any) any {
	switch key.(type) {
	case messageKey, consumerContextKey, stopGracePeriodKey, handlerStartLimitKey:
		return nil
	}
	return c.Context.Value(key)
}
