package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"

	"github.com/stripe/stripe-go/v87"
)

type mockEvent struct {
	kind     string
	objectID string
	body     []byte
}

func (m *mockStripe) publish(kind, objectID string, object any) {
	body := encodeJSON(map[string]any{"id": "evt_" + rand.Text(), "object": "event", "type": kind, "data": map[string]any{"object": object}})
	m.events = append(m.events, mockEvent{kind: kind, objectID: objectID, body: body})
}

// takeEvents returns the events that were published since the last call.
func (m *mockStripe) takeEvents() (events []mockEvent) {
	m.update(func() {
		events = m.events
		m.events = nil
	})
	return events
}

// deliver signs the event, sends it to the handler, and returns the response's status.
func (e mockEvent) deliver(ctx context.Context, handler http.Handler) int {
	signed := stripe.GenerateTestSignedPayload(&stripe.UnsignedPayload{Payload: e.body, Secret: dummyWebhookSecret})
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/webhooks", bytes.NewReader(e.body))
	request.Header.Set("Stripe-Signature", signed.Header)
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	return recorder.Code
}
