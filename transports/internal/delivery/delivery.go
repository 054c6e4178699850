// Package delivery lets the adapter of a broker tell package idemqueue how a message may wait.
package delivery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/idem-go/idem"
)

// Keeping says for what a consumer keeps a message, instead of returning it to the broker.
type Keeping uint8

// The values of Keeping.
const (
	ForStore       Keeping = iota // while the store does not answer
	ForStoreAndKey                // also while another call runs the key; for brokers that count each return
	Never                         // for brokers that postpone a message without counting that
)

type keepingKey struct{}

// WithKeeping returns a context that carries k.
func WithKeeping(ctx context.Context, k Keeping) context.Context {
	return context.WithValue(ctx, keepingKey{}, k)
}

// amqpDelivery is a message of RabbitMQ. Its adapter sees it only after the handler has returned,
// so it cannot use [WithKeeping].
type amqpDelivery interface {
	Nack(multiple, requeue bool) error
	Reject(requeue bool) error
}

// KeepingOf returns for what the message is kept.
func KeepingOf[M any](ctx context.Context, message M) Keeping {
	if _, ok := any(message).(amqpDelivery); ok {
		return ForStoreAndKey
	}
	k, _ := ctx.Value(keepingKey{}).(Keeping)
	return k
}

// ErrNacked is the failure of a handler that asked the broker for another delivery and returned nil.
var ErrNacked = idem.Transient(errors.New("the handler has asked for another delivery"))

type nackedKey struct{}

// WithNacked returns a context with a function that reports whether the handler has asked for
// another delivery of its message.
func WithNacked(ctx context.Context, nacked func() bool) context.Context {
	return context.WithValue(ctx, nackedKey{}, nacked)
}

// Nacked calls the function of [WithNacked]. It returns false if there is none.
func Nacked(ctx context.Context) bool {
	nacked, ok := ctx.Value(nackedKey{}).(func() bool)
	return ok && nacked()
}

// Limit limits the time until a handler begins, but not the time that it runs.
type Limit struct {
	inTime func() bool
	cancel context.CancelFunc
}

// NewLimit returns a context that is cancelled unless [Limit.Begin] is called within d.
func NewLimit(ctx context.Context, d time.Duration) (context.Context, Limit) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, Limit{inTime: sync.OnceValue(time.AfterFunc(d, cancel).Stop), cancel: cancel}
}

// Begin lifts the limit. If it is too late, Begin releases the key of the run in ctx, and returns an
// error: the handler must not be called.
func (l Limit) Begin(ctx context.Context) error {
	if l.inTime() {
		return nil
	}
	attempt, _ := idem.FromContext(ctx)
	return errors.Join(context.Canceled, attempt.NoEffect())
}

// End cancels the context, and reports whether the limit had passed before a handler began.
func (l Limit) End() (passed bool) {
	l.cancel()
	return !l.inTime()
}
