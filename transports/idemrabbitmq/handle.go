package idemrabbitmq

import (
	"context"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// Handle calls handle with the message, and then [Settle]. It also works with a handler that calls
// Ack, Nack or Reject itself: that takes effect when the outcome is stored, and only for this
// message. A handler that has called Nack or Reject has failed, even if it returns nil.
func Handle(ctx context.Context, m amqp.Delivery, handle func(context.Context, amqp.Delivery) idemqueue.Decision) error {
	var own deferredAcknowledger
	given := m
	given.Acknowledger = &own
	d := handle(delivery.WithNacked(ctx, func() bool { return own.requeue.Load() != nil }), given)

	if requeue := own.requeue.Load(); requeue != nil && !*requeue {
		d.Action = idemqueue.DeadLetter
	}
	return Settle(ctx, m, d)
}

// deferredAcknowledger notes what a handler tells the broker.
type deferredAcknowledger struct {
	requeue atomic.Pointer[bool] // nil: the handler has not refused the message
}

func (*deferredAcknowledger) Ack(uint64, bool) error { return nil }

func (a *deferredAcknowledger) Nack(tag uint64, _, requeue bool) error { return a.Reject(tag, requeue) }

func (a *deferredAcknowledger) Reject(_ uint64, requeue bool) error {
	a.requeue.Store(&requeue)
	return nil
}
