package idemnats

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// deferredAckMessage is the message that [Run] passes to a handler. It postpones the handler's own
// acknowledgements until the outcome is known. Otherwise an Ack before a failed commit would lose
// the message, and so would a Nak that is followed by a stored success.
type deferredAckMessage struct {
	jetstream.Msg

	nakDelay   atomic.Pointer[time.Duration] // nil unless the handler requested redelivery
	terminated atomic.Bool
}

func (*deferredAckMessage) Ack() error                      { return nil }
func (*deferredAckMessage) DoubleAck(context.Context) error { return nil }
func (m *deferredAckMessage) Nak() error                    { return m.NakWithDelay(0) }

func (m *deferredAckMessage) NakWithDelay(delay time.Duration) error {
	m.nakDelay.Store(&delay)
	return nil
}

func (m *deferredAckMessage) Term() error {
	m.terminated.Store(true)
	return m.Msg.Term()
}

func (m *deferredAckMessage) TermWithReason(reason string) error {
	m.terminated.Store(true)
	return m.Msg.TermWithReason(reason)
}

func (m *deferredAckMessage) nacked() bool        { return m.nakDelay.Load() != nil }
func (m *deferredAckMessage) rejected(error) bool { return m.terminated.Load() }

// describe identifies the message for logs, by its stream and sequence number, or else by its
// subject.
func (m *deferredAckMessage) describe() string {
	meta, err := m.Metadata()
	if err != nil {
		return fmt.Sprintf("message with subject %q", m.Subject())
	}
	return fmt.Sprintf("message %d of stream %q", meta.Sequence.Stream, meta.Stream)
}
