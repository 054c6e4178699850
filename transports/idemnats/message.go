package idemnats

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem/transports/idemqueue"
)

// deferredAckMessage is the message that [Run] passes to a handler. It postpones the handler's own
// acknowledgements until the outcome is known. Otherwise an Ack before a failed commit would lose
// the message, and so would a Nak that is followed by a stored success, or a Term before the dead
// letter is stored.
type deferredAckMessage struct {
	jetstream.Msg

	nakDelay   atomic.Pointer[time.Duration] // nil unless the handler requested redelivery
	termReason atomic.Pointer[string]        // nil unless the handler called Term or TermWithReason
}

func (*deferredAckMessage) Ack() error                      { return nil }
func (*deferredAckMessage) DoubleAck(context.Context) error { return nil }
func (m *deferredAckMessage) Nak() error                    { return m.NakWithDelay(0) }

func (m *deferredAckMessage) NakWithDelay(delay time.Duration) error {
	m.nakDelay.Store(&delay)
	return nil
}

func (m *deferredAckMessage) Term() error { return m.TermWithReason("") }

func (m *deferredAckMessage) TermWithReason(reason string) error {
	m.termReason.Store(&reason)
	return nil
}

// send tells the server the decision, along with any reason that the handler gave to TermWithReason.
func (m *deferredAckMessage) send(d idemqueue.Decision) error {
	var err error
	if reason := m.termReason.Load(); d.Action == idemqueue.DeadLetter && reason != nil && *reason != "" {
		err = m.Msg.TermWithReason(*reason)
	} else {
		err = send(m.Msg, d)
	}
	if errors.Is(err, jetstream.ErrMsgAlreadyAckd) { // the caller of Handle settled the original message
		return nil
	}
	return err
}

func (m *deferredAckMessage) nacked() bool        { return m.nakDelay.Load() != nil }
func (m *deferredAckMessage) terminated() bool    { return m.termReason.Load() != nil }
func (m *deferredAckMessage) rejected(error) bool { return m.terminated() }

// describe identifies the message for logs, by its stream and sequence number, or else by its
// subject.
func (m *deferredAckMessage) describe() string {
	meta, err := m.Metadata()
	if err != nil {
		return fmt.Sprintf("message with subject %q", m.Subject())
	}
	return fmt.Sprintf("message %d of stream %q", meta.Sequence.Stream, meta.Stream)
}
