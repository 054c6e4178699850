package idemrabbitmq

import (
	"context"
	"fmt"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// Handle calls handle with the message, and then [Settle]. It also works with a handler that calls
// Ack, Nack or Reject itself: that takes effect when the outcome is stored, and only for this
// message. A handler that has called Nack or Reject has failed, even if it returns nil.
//
// If ctx is cancelled, a running handler has 20 seconds to finish; see [idemqueue.StopWithin]. A message
// whose handler has not begun is requeued. So wait for all calls of Handle before you close the channel.
func Handle(ctx context.Context, m amqp.Delivery, handle func(context.Context, amqp.Delivery) idemqueue.Decision) error {
	var own deferredAcknowledger
	given := m
	given.Acknowledger = &own

	handling, end := delivery.FinishingMessage(ctx)
	defer end()
	name := func() string { return fmt.Sprintf("the message %q with the routing key %q", m.MessageId, m.RoutingKey) }
	about := delivery.Message{Name: name, Content: m.Body, Nacked: own.nacked, Rejected: own.rejected}
	d := handle(delivery.WithMessage(handling, about), given)

	if own.rejected(nil) {
		d.Action = idemqueue.DeadLetter
	}
	return Settle(ctx, m, d)
}

// deferredAcknowledger records a handler's calls of Nack and Reject, and ignores Ack. It sends nothing to the broker.
type deferredAcknowledger struct {
	requeue atomic.Pointer[bool] // nil: the handler has not refused the message
}

func (*deferredAcknowledger) Ack(uint64, bool) error { return nil }

func (a *deferredAcknowledger) Nack(tag uint64, _, requeue bool) error { return a.Reject(tag, requeue) }

func (a *deferredAcknowledger) Reject(_ uint64, requeue bool) error {
	a.requeue.Store(&requeue)
	return nil
}

func (a *deferredAcknowledger) nacked() bool { return a.requeue.Load() != nil }

func (a *deferredAcknowledger) rejected(error) bool {
	requeue := a.requeue.Load()
	return requeue != nil && !*requeue
}
