// Package stripemock follows Stripe's documentation of PaymentIntents, refunds, events, and idempotency keys in its
// v1 API, so that the examples and their tests need no account. Use it only in tests.
package stripemock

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

const dummyKey = "sk_test_dummy"

// A Fault affects the requests that create a payment or a refund.
type Fault int

// These are the values for [Stripe.Fault].
const (
	NoFault      Fault = iota
	ReplyIsLost        // the request finishes, and then the connection breaks
	StillRunning       // the connection breaks, and the request holds its key until CatchUp
	ArrivesLate        // the connection breaks, and the request arrives during CatchUp
)

// ErrConnectionBroke is what a client receives after a [Fault].
var ErrConnectionBroke = errors.New("the connection broke")

// Stripe is one account. It's an http.RoundTripper, so its requests never leave the process. While any may be running,
// use its fields only inside [Stripe.Update].
type Stripe struct {
	Keys    map[string]*SavedRequest
	Intents []*Intent
	Refunds []*Refund

	Fault        Fault
	Refusal      *Response     // if set, it's sent before the key is looked up
	BeforeCancel func(*Intent) // changes the status, to win a race with that request
	RefundKind   func() string // if set, it decides how each refund begins

	routes    *http.ServeMux
	mu        sync.Mutex
	events    []Event
	usedCards map[string]bool
	delayed   []func()
}

type request struct {
	Form url.Values
	key  string
	id   string // from the path
	time time.Time
}

// Response is what Stripe sends to a client.
type Response struct {
	Status   int
	Body     []byte
	Replayed bool
}

// SavedRequest is the first request that had an idempotency key.
type SavedRequest struct {
	request
	Response *Response // nil while the request is running
}

// A handler returns nil to break the connection.
type handler func(request) *Response

// New returns an empty account.
func New() *Stripe {
	m := &Stripe{routes: http.NewServeMux(), Keys: map[string]*SavedRequest{}, usedCards: map[string]bool{}}
	m.route("POST /v1/payment_intents", m.withFault(m.withKey(validatePayment, m.createPayment)))
	m.route("GET /v1/payment_intents/search", m.searchPayments)
	m.route("GET /v1/payment_intents/{id}", m.retrievePayment)
	m.route("POST /v1/payment_intents/{id}/cancel", m.cancelPayment)
	m.route("POST /v1/refunds", m.withFault(m.withKey(validateRefund, m.createRefund)))
	m.route("GET /v1/refunds", m.listRefunds)
	m.route("GET /v1/refunds/{id}", m.retrieveRefund)
	return m
}

// NewClient returns a Stripe client that sends its requests to a mock.
func NewClient(mock http.RoundTripper, retries int64) *stripe.Client {
	return stripe.NewClient(dummyKey, stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL:               new("http://127.0.0.1"),
		HTTPClient:        &http.Client{Transport: mock},
		MaxNetworkRetries: &retries,
		EnableTelemetry:   new(false),
		LeveledLogger:     &stripe.LeveledLogger{Level: stripe.LevelNull},
	})))
}

// RoundTrip implements http.RoundTripper.
func (m *Stripe) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	m.routes.ServeHTTP(recorder, r.Clone(r.Context()))
	if recorder.Body.Len() == 0 {
		return nil, ErrConnectionBroke
	}
	return recorder.Result(), nil
}

func (m *Stripe) route(pattern string, handle handler) {
	m.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if r.ParseForm() != nil || r.Header.Get("Authorization") != "Bearer "+dummyKey {
			http.Error(w, "the mock can't read the request", http.StatusBadRequest)
			return
		}

		m.mu.Lock()
		defer m.mu.Unlock()
		response := m.Refusal
		if response == nil {
			response = handle(request{key: r.Header.Get("Idempotency-Key"), id: r.PathValue("id"), Form: r.Form, time: time.Now()})
		}
		if response == nil {
			return
		}
		if response.Replayed {
			w.Header().Set("Idempotent-Replayed", "true")
		}
		w.WriteHeader(response.Status)
		_, _ = w.Write(response.Body)
	})
}

func (m *Stripe) withFault(handle handler) handler {
	return func(r request) *Response {
		if m.Fault == ArrivesLate {
			m.delayed = append(m.delayed, func() { handle(r) })
			return nil
		}
		response := handle(r)
		if m.Fault == ReplyIsLost {
			return nil
		}
		return response
	}
}

// withKey replays a key's first response for 24 hours, even if it was an error. The refusals of
// validate aren't saved.
func (m *Stripe) withKey(validate func(url.Values) *Response, handle handler) handler {
	return func(r request) *Response {
		if refusal := validate(r.Form); refusal != nil {
			return refusal
		}

		if first := m.Keys[r.key]; first != nil && r.time.Sub(first.time) < 24*time.Hour {
			switch {
			case first.Response == nil:
				return InvalidRequest(http.StatusConflict, "idempotency_key_in_use")
			case first.Form.Encode() != r.Form.Encode():
				return Failure(http.StatusBadRequest, "idempotency_error", "", nil)
			}
			return &Response{Status: first.Response.Status, Body: first.Response.Body, Replayed: true}
		}

		saved := &SavedRequest{request: r}
		m.Keys[r.key] = saved
		if m.Fault == StillRunning {
			m.delayed = append(m.delayed, func() { saved.Response = handle(r) })
			return nil
		}
		saved.Response = handle(r)
		return saved.Response
	}
}

// CatchUp finishes the requests that a [Fault] delayed.
func (m *Stripe) CatchUp() {
	m.Update(func() {
		for _, finish := range m.delayed {
			finish()
		}
		m.delayed = nil
	})
}

// Update calls change while no request is running.
func (m *Stripe) Update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// InvalidRequest returns an error whose type is invalid_request_error.
func InvalidRequest(status int, code string) *Response {
	return Failure(status, "invalid_request_error", code, nil)
}

func serverError() *Response {
	return Failure(http.StatusInternalServerError, "api_error", "", nil)
}

// Failure returns an error of any type. intent may be nil.
func Failure(status int, errorType, code string, intent *Intent) *Response {
	return jsonResponse(status, map[string]any{"error": map[string]any{"type": errorType, "code": code, "payment_intent": intent}})
}

func pageResponse(kind string, items any, hasMore bool) *Response {
	return jsonResponse(http.StatusOK, map[string]any{"object": kind, "data": items, "has_more": hasMore})
}

func jsonResponse(status int, value any) *Response {
	return &Response{Status: status, Body: encodeJSON(value)}
}

func encodeJSON(value any) []byte {
	body, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return body
}
