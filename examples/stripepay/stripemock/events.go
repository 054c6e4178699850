package stripemock

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"

	"github.com/stripe/stripe-go/v87"
)

// WebhookSecret signs the events.
const WebhookSecret = "whsec_dummy" //nolint:gosec // only the mock knows it

// Event is a webhook that hasn't been signed yet.
type Event struct {
	Kind     string
	ObjectID string
	Body     []byte
}

// NewEvent returns an event with a snapshot of the object.
func NewEvent(kind, objectID string, object any) Event {
	body := encodeJSON(map[string]any{"id": "evt_" + rand.Text(), "object": "event", "type": kind, "data": map[string]any{"object": object}})
	return Event{Kind: kind, ObjectID: objectID, Body: body}
}

func (m *Stripe) publish(kind, objectID string, object any) {
	m.events = append(m.events, NewEvent(kind, objectID, object))
}

// TakeEvents returns the events that were published since the last call.
func (m *Stripe) TakeEvents() (events []Event) {
	m.Update(func() {
		events = m.events
		m.events = nil
	})
	return events
}

// Deliver signs the event, sends it to the handler, and returns the response's status.
func (e Event) Deliver(ctx context.Context, handler http.Handler) int {
	signed := stripe.GenerateTestSignedPayload(&stripe.UnsignedPayload{Payload: e.Body, Secret: WebhookSecret})
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/webhooks/stripe", bytes.NewReader(e.Body))
	request.Header.Set("Stripe-Signature", signed.Header)
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	return recorder.Code
}
