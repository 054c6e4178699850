package idemwatermill

import (
	"errors"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/idem-go/idem"
)

var errNacked = errors.New("idemwatermill: the handler has called Nack")

// run notes what a handler does with its message, beyond what is stored.
type run struct {
	handler       message.HandlerFunc
	transactional bool

	produced []*message.Message
	nacked   bool
	dropped  bool // the handler has failed, and has acknowledged the message nevertheless
}

// handle calls the handler. It returns an error if the handler has called Nack.
func (r *run) handle(m *message.Message) (_ []*message.Message, err error) {
	if r.transactional { // an Ack before a commit that fails would lose the message
		detached := message.NewMessage(m.UUID, m.Payload)
		detached.Metadata = m.Metadata
		detached.SetContext(m.Context())
		m = detached
	}

	nackedBefore := isClosed(m.Nacked())
	r.produced, err = r.handler(m)
	r.nacked = isClosed(m.Nacked()) && !nackedBefore
	r.dropped = isClosed(m.Acked()) && err != nil
	if r.nacked && err == nil {
		return nil, idem.Transient(errNacked)
	}
	return r.produced, err
}

// settle passes on the acknowledgements that the router would not send itself.
func (r *run) settle(m *message.Message) {
	switch {
	case r.nacked:
		m.Nack()
	case r.dropped:
		m.Ack()
	}
}

// despiteNack returns the messages to publish after the handler has called Nack.
func (r *run) despiteNack(consumed *message.Message) []*message.Message {
	if r.transactional { // what they report was rolled back
		return nil
	}
	return r.withContexts(r.produced, consumed)
}

// withContexts gives the messages the contexts that the handler has set, which publishers use for
// tracing. The context of the run has ended, so that of the consumed message takes its place.
func (r *run) withContexts(out []*message.Message, consumed *message.Message) []*message.Message {
	for i := range min(len(out), len(r.produced)) {
		out[i].SetContext(r.produced[i].Context())
		if _, ofRun := idem.FromContext(out[i].Context()); ofRun {
			out[i].SetContext(consumed.Context())
		}
	}
	return out
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
