package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// A card's kind decides how its payment begins. Add "#" and any text for another card of that kind.
const (
	goodCard          = "good"
	emptyCard         = "empty"
	challengedCard    = "challenged"
	processingCard    = "processing"
	chargedThen500    = "charged-then-500"
	notChargedThen500 = "not-charged-then-500"
)

// A fault affects the requests that create a payment.
type fault int

const (
	noFault      fault = iota
	replyIsLost        // the request finishes, and then the connection breaks
	stillRunning       // the connection breaks, and the request holds its key until catchUp
	arrivesLate        // the connection breaks, and the request arrives during catchUp
)

// clockHeader tells the mock the client's time, because a server can't run in a synctest bubble.
const clockHeader = "Test-Clock"

const (
	dummyKey     = "sk_test_dummy"
	secretSuffix = "_secret_dummy"
)

// mockStripe follows Stripe's documentation of PaymentIntents and of idempotency keys in its v1 API.
type mockStripe struct {
	url string

	mu        sync.Mutex
	keys      map[string]*savedRequest
	intents   []*mockIntent
	usedCards map[string]bool
	delayed   []func()

	fault        fault
	refusal      *mockResponse     // if set, it's sent before the key is looked up
	beforeCancel func(*mockIntent) // changes the status, to win a race with that request
}

//nolint:tagliatelle // Stripe's names
type mockIntent struct {
	ID           string            `json:"id"`
	Amount       int64             `json:"amount"`
	Card         string            `json:"payment_method"`
	Status       string            `json:"status"`
	Created      int64             `json:"created"`
	ClientSecret string            `json:"client_secret"`
	Metadata     map[string]string `json:"metadata"`
}

type mockRequest struct {
	key  string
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

func newMockStripe(t *testing.T) *mockStripe {
	t.Helper()
	m := &mockStripe{keys: map[string]*savedRequest{}, usedCards: map[string]bool{}}
	mux := http.NewServeMux()
	mux.Handle("POST /v1/payment_intents", m.endpoint(m.createWithFault))
	mux.Handle("GET /v1/payment_intents/{id}", m.endpoint(m.retrieve))
	mux.Handle("POST /v1/payment_intents/{id}/cancel", m.endpoint(m.cancel))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

// endpoint serves respond, and breaks the connection if it returns nil.
func (m *mockStripe) endpoint(respond func(id string, r mockRequest) *mockResponse) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		now, err := time.Parse(time.RFC3339, r.Header.Get(clockHeader))
		if err != nil || r.ParseForm() != nil || r.Header.Get("Authorization") != "Bearer "+dummyKey {
			http.Error(w, "the mock can't read the request", http.StatusBadRequest)
			return
		}

		m.mu.Lock()
		defer m.mu.Unlock()
		response := m.refusal
		if response == nil {
			response = respond(r.PathValue("id"), mockRequest{key: r.Header.Get("Idempotency-Key"), form: r.PostForm, time: now})
		}
		if response == nil {
			panic(http.ErrAbortHandler)
		}
		if response.replayed {
			w.Header().Set("Idempotent-Replayed", "true")
		}
		w.WriteHeader(response.status)
		_, _ = w.Write(response.body)
	}
}

func (m *mockStripe) createWithFault(_ string, r mockRequest) *mockResponse {
	if m.fault == arrivesLate {
		m.delayed = append(m.delayed, func() { m.create(r) })
		return nil
	}
	response := m.create(r)
	if m.fault == replyIsLost {
		return nil
	}
	return response
}

func (m *mockStripe) create(r mockRequest) *mockResponse {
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
		m.delayed = append(m.delayed, func() { saved.response = m.confirm(r) })
		return nil
	}
	saved.response = m.confirm(r)
	return saved.response
}

// validate returns the refusals that aren't saved under the key.
func validate(form url.Values) *mockResponse {
	amount, _ := strconv.ParseInt(form.Get("amount"), 10, 64)
	mayRedirect := form.Get("payment_method_types[0]") != "card"
	switch {
	case amount < 1:
		return invalidRequest(http.StatusBadRequest, "parameter_invalid_integer")
	case amount < 50:
		return invalidRequest(http.StatusBadRequest, "amount_too_small")
	case amount > 99_999_999:
		return invalidRequest(http.StatusBadRequest, "amount_too_large")
	case form.Get("payment_method") == "":
		return invalidRequest(http.StatusBadRequest, "parameter_invalid_empty")
	case form.Get("currency") == "", form.Get("confirm") != "true", mayRedirect && form.Get("return_url") == "":
		return invalidRequest(http.StatusBadRequest, "parameter_missing")
	}
	return nil
}

func (m *mockStripe) confirm(r mockRequest) *mockResponse {
	card := r.form.Get("payment_method")
	if m.usedCards[card] { // only a card that's attached to a Customer can be used again
		return invalidRequest(http.StatusBadRequest, "")
	}
	m.usedCards[card] = true

	id := fmt.Sprint("pi_", len(m.intents)+1)
	intent := &mockIntent{ID: id, Card: card, Status: "requires_payment_method", Created: r.time.Unix(), ClientSecret: id + secretSuffix}
	intent.Amount, _ = strconv.ParseInt(r.form.Get("amount"), 10, 64)
	intent.Metadata = map[string]string{"idempotency_key": r.form.Get("metadata[idempotency_key]")}
	m.intents = append(m.intents, intent)

	kind, _, _ := strings.Cut(card, "#")
	switch kind {
	case goodCard:
		intent.Status = "succeeded"
	case challengedCard:
		intent.Status = "requires_action"
	case processingCard:
		intent.Status = "processing"
	case chargedThen500:
		intent.Status = "succeeded"
		return failure(http.StatusInternalServerError, "api_error", "", nil)
	case notChargedThen500:
		return failure(http.StatusInternalServerError, "api_error", "", nil)
	default:
		return failure(http.StatusPaymentRequired, "card_error", "card_declined", intent)
	}
	return jsonResponse(http.StatusOK, intent)
}

func (m *mockStripe) retrieve(id string, _ mockRequest) *mockResponse {
	intent := m.find(id)
	if intent == nil {
		return invalidRequest(http.StatusNotFound, "resource_missing")
	}
	return jsonResponse(http.StatusOK, intent)
}

func (m *mockStripe) cancel(id string, _ mockRequest) *mockResponse {
	intent := m.find(id)
	if intent == nil {
		return invalidRequest(http.StatusNotFound, "resource_missing")
	}
	if m.beforeCancel != nil {
		m.beforeCancel(intent)
	}
	if !intent.isCancelable() {
		return failure(http.StatusBadRequest, "invalid_request_error", "payment_intent_unexpected_state", intent)
	}
	intent.Status = "canceled"
	return jsonResponse(http.StatusOK, intent)
}

func (m *mockStripe) find(id string) *mockIntent {
	if i := slices.IndexFunc(m.intents, func(intent *mockIntent) bool { return intent.ID == id }); i >= 0 {
		return m.intents[i]
	}
	return nil
}

func (i *mockIntent) isCancelable() bool { return strings.HasPrefix(i.Status, "requires_") }

func (m *mockStripe) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// catchUp finishes the requests that a fault delayed.
func (m *mockStripe) catchUp() {
	m.update(func() {
		for _, finish := range m.delayed {
			finish()
		}
		m.delayed = nil
	})
}

// moveOn plays a customer or a bank that changes the status of the card's payment, unless that payment already ended.
func (m *mockStripe) moveOn(card, status string) {
	m.update(func() {
		for _, intent := range m.intents {
			if intent.Card == card && intent.Status != "succeeded" && intent.Status != "canceled" {
				intent.Status = status
			}
		}
	})
}

func (m *mockStripe) payments(match func(*mockIntent) bool) (found []mockIntent) {
	m.update(func() {
		for _, intent := range m.intents {
			if match(intent) {
				found = append(found, *intent)
			}
		}
	})
	return found
}

func invalidRequest(status int, code string) *mockResponse {
	return failure(status, "invalid_request_error", code, nil)
}

func failure(status int, errorType, code string, intent *mockIntent) *mockResponse {
	return jsonResponse(status, map[string]any{"error": map[string]any{"type": errorType, "code": code, "payment_intent": intent}})
}

func jsonResponse(status int, value any) *mockResponse {
	body, _ := json.Marshal(value)
	return &mockResponse{status: status, body: body}
}
