package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"time"

	"github.com/stripe/stripe-go/v87"
)

const (
	dummyKey           = "sk_test_dummy"
	dummyWebhookSecret = "whsec_dummy" //nolint:gosec // only the mock knows it
)

// A fault affects the requests that create a payment or a refund.
type fault int

const (
	noFault      fault = iota
	replyIsLost        // the request finishes, and then the connection breaks
	stillRunning       // the connection breaks, and the request holds its key until catchUp
	arrivesLate        // the connection breaks, and the request arrives during catchUp
)

var errConnectionBroke = errors.New("the connection broke")

// mockStripe follows Stripe's documentation of PaymentIntents, refunds, events, and idempotency
// keys in its v1 API. It's an http.RoundTripper, so its requests never leave the process. Don't
// copy it into your shop.
type mockStripe struct {
	routes *http.ServeMux

	mu        sync.Mutex
	keys      map[string]*savedRequest
	intents   []*mockIntent
	refunds   []*mockRefund
	events    []mockEvent
	usedCards map[string]bool
	delayed   []func()

	fault        fault
	refusal      *mockResponse     // if set, it's sent before the key is looked up
	beforeCancel func(*mockIntent) // changes the status, to win a race with that request
	refundKind   func() string     // if set, it decides how each refund begins
}

type mockRequest struct {
	key  string
	id   string // from the path
	form url.Values
	time time.Time
}

type mockResponse struct {
	status   int
	body     []byte
	replayed bool
}

type savedRequest struct {
	mockRequest
	response *mockResponse // nil while the request is running
}

// A mockHandler returns nil to break the connection.
type mockHandler func(mockRequest) *mockResponse

func newMockStripe() *mockStripe {
	m := &mockStripe{routes: http.NewServeMux(), keys: map[string]*savedRequest{}, usedCards: map[string]bool{}}
	m.route("POST /v1/payment_intents", m.withFault(m.withKey(validatePayment, m.createPayment)))
	m.route("GET /v1/payment_intents/search", m.searchPayments)
	m.route("GET /v1/payment_intents/{id}", m.retrievePayment)
	m.route("POST /v1/payment_intents/{id}/cancel", m.cancelPayment)
	m.route("POST /v1/refunds", m.withFault(m.withKey(validateRefund, m.createRefund)))
	m.route("GET /v1/refunds", m.listRefunds)
	m.route("GET /v1/refunds/{id}", m.retrieveRefund)
	return m
}

// newMockClient returns a Stripe client that sends its requests to a mock.
func newMockClient(mock http.RoundTripper, retries int64) *stripe.Client {
	return stripe.NewClient(dummyKey, stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL:               new("http://127.0.0.1"),
		HTTPClient:        &http.Client{Transport: mock},
		MaxNetworkRetries: &retries,
		EnableTelemetry:   new(false),
		LeveledLogger:     &stripe.LeveledLogger{Level: stripe.LevelNull},
	})))
}

// RoundTrip implements http.RoundTripper.
func (m *mockStripe) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	m.routes.ServeHTTP(recorder, r.Clone(r.Context()))
	if recorder.Body.Len() == 0 {
		return nil, errConnectionBroke
	}
	return recorder.Result(), nil
}

func (m *mockStripe) route(pattern string, handle mockHandler) {
	m.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if r.ParseForm() != nil || r.Header.Get("Authorization") != "Bearer "+dummyKey {
			http.Error(w, "the mock can't read the request", http.StatusBadRequest)
			return
		}

		m.mu.Lock()
		defer m.mu.Unlock()
		response := m.refusal
		if response == nil {
			response = handle(mockRequest{key: r.Header.Get("Idempotency-Key"), id: r.PathValue("id"), form: r.Form, time: time.Now()})
		}
		if response == nil {
			return
		}
		if response.replayed {
			w.Header().Set("Idempotent-Replayed", "true")
		}
		w.WriteHeader(response.status)
		_, _ = w.Write(response.body)
	})
}

func (m *mockStripe) withFault(handle mockHandler) mockHandler {
	return func(r mockRequest) *mockResponse {
		if m.fault == arrivesLate {
			m.delayed = append(m.delayed, func() { handle(r) })
			return nil
		}
		response := handle(r)
		if m.fault == replyIsLost {
			return nil
		}
		return response
	}
}

// withKey replays a key's first response for 24 hours, even if it was an error. The refusals of
// validate aren't saved.
func (m *mockStripe) withKey(validate func(url.Values) *mockResponse, handle mockHandler) mockHandler {
	return func(r mockRequest) *mockResponse {
		if refusal := validate(r.form); refusal != nil {
			return refusal
		}

		if first := m.keys[r.key]; first != nil && r.time.Sub(first.time) < 24*time.Hour {
			switch {
			case first.response == nil:
				return invalidRequest(http.StatusConflict, "idempotency_key_in_use")
			case first.form.Encode() != r.form.Encode():
				return failure(http.StatusBadRequest, "idempotency_error", "", nil)
			}
			return &mockResponse{status: first.response.status, body: first.response.body, replayed: true}
		}

		saved := &savedRequest{mockRequest: r}
		m.keys[r.key] = saved
		if m.fault == stillRunning {
			m.delayed = append(m.delayed, func() { saved.response = handle(r) })
			return nil
		}
		saved.response = handle(r)
		return saved.response
	}
}

func (m *mockStripe) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func invalidRequest(status int, code string) *mockResponse {
	return failure(status, "invalid_request_error", code, nil)
}

func serverError() *mockResponse {
	return failure(http.StatusInternalServerError, "api_error", "", nil)
}

func failure(status int, errorType, code string, intent *mockIntent) *mockResponse {
	return jsonResponse(status, map[string]any{"error": map[string]any{"type": errorType, "code": code, "payment_intent": intent}})
}

func pageResponse(kind string, items any, hasMore bool) *mockResponse {
	return jsonResponse(http.StatusOK, map[string]any{"object": kind, "data": items, "has_more": hasMore})
}

func jsonResponse(status int, value any) *mockResponse {
	return &mockResponse{status: status, body: encodeJSON(value)}
}

func encodeJSON(value any) []byte {
	body, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return body
}
