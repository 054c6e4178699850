// Package idemnats handles messages of NATS JetStream with a handler of package idemqueue. It
// acknowledges each message, or asks for another delivery, as the handler decides.
//
//	handle, err := idemqueue.Handler(orders, "charge", idemnats.Header("Idempotency-Key"), charge)
//	err = idemnats.Run(ctx, consumer, 10, handle)
//
// Create the consumer with jetstream.AckExplicitPolicy.
//
// A message that has failed is delivered again after [idemqueue.Pause]. While the store does not
// answer, each worker of [Run] keeps one message, without a limit of time.
package idemnats

import (
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemqueue"
)

// Header takes the key from a header of the message.
func Header(name string) idem.KeyFunc[jetstream.Msg] {
	return func(m jetstream.Msg) (string, error) { return m.Headers().Get(name), nil }
}

// MessageID takes the key from the header Nats-Msg-Id. JetStream uses the same header to drop
// messages that a producer publishes twice within a time window (two minutes by default).
func MessageID(m jetstream.Msg) (string, error) { return m.Headers().Get(nats.MsgIdHdr), nil }

// Settle tells the server what the handler decided about a message: to acknowledge it, to deliver
// it again after the delay, or never to deliver it again. JetStream has no queue for dead
// letters; it publishes an advisory instead. If the retention of the stream is WorkQueue or Interest,
// the server then deletes the message.
//
// [Run] calls Settle. If you fetch messages yourself, call InProgress on each unsettled message
// before its AckWait expires, even if it still waits in the client's buffer.
func Settle(m jetstream.Msg, d idemqueue.Decision) error {
	switch d.Action {
	case idemqueue.Ack:
		return m.Ack()
	case idemqueue.DeadLetter:
		return m.Term() // servers before 2.10.4 ignore TermWithReason
	case idemqueue.Retry:
	}
	if d.Delay == 0 { // without a delay, the server would deliver the message again at once, up to MaxDeliver times
		deliveries := uint64(1)
		if meta, err := m.Metadata(); err == nil {
			deliveries = meta.NumDelivered
		}
		d.Delay = idemqueue.Pause(int(min(deliveries, 100)))
	}
	return m.NakWithDelay(d.Delay)
}
