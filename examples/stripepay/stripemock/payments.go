package stripemock

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A payment method's kind decides how its payment begins. Add "#" and any text for another method of that kind.
const (
	GoodCard          = "good"
	EmptyCard         = "empty"
	ChallengedCard    = "challenged"
	Processing        = "processing" // like a bank account
	MissingMethod     = "missing"
	ChargedThen500    = "charged-then-500"
	NotChargedThen500 = "not-charged-then-500"
)

// SecretSuffix ends every client secret.
const SecretSuffix = "_secret_dummy"

const searchLag = time.Hour // as during an outage

// Intent is a PaymentIntent as Stripe sends it.
//
//nolint:tagliatelle // Stripe's names
type Intent struct {
	ID                 string            `json:"id"`
	Amount             int64             `json:"amount"`
	Currency           string            `json:"currency"`
	Customer           string            `json:"customer,omitempty"`
	Method             string            `json:"payment_method"`
	Status             string            `json:"status"`
	NextAction         map[string]string `json:"next_action"`
	CancellationReason string            `json:"cancellation_reason,omitempty"`
	Created            int64             `json:"created"`
	ClientSecret       string            `json:"client_secret"`
	Metadata           map[string]string `json:"metadata"`
}

func validatePayment(form url.Values) *Response {
	amount := amountOf(form)
	mayRedirect := form.Get("allowed_payment_method_types[0]") != "card"
	switch {
	case amount < 1:
		return InvalidRequest(http.StatusBadRequest, "parameter_invalid_integer")
	case amount < 50:
		return InvalidRequest(http.StatusBadRequest, "amount_too_small")
	case amount > 99_999_999:
		return InvalidRequest(http.StatusBadRequest, "amount_too_large")
	case form.Get("payment_method") == "":
		return InvalidRequest(http.StatusBadRequest, "parameter_invalid_empty")
	case form.Get("currency") == "", form.Get("confirm") != "true", mayRedirect && form.Get("return_url") == "":
		return InvalidRequest(http.StatusBadRequest, "parameter_missing")
	}
	return nil
}

func (m *Stripe) createPayment(r request) *Response {
	method, customer := r.Form.Get("payment_method"), r.Form.Get("customer")
	kind, _, _ := strings.Cut(method, "#")
	if kind == MissingMethod {
		return InvalidRequest(http.StatusBadRequest, "resource_missing")
	}
	if m.usedCards[method] && customer == "" { // only a card that's attached to a Customer can be used again
		return InvalidRequest(http.StatusBadRequest, "")
	}
	m.usedCards[method] = true

	id := fmt.Sprint("pi_", len(m.Intents)+1)
	intent := &Intent{
		ID: id, Amount: amountOf(r.Form), Currency: r.Form.Get("currency"), Customer: customer, Method: method,
		Created: r.time.Unix(), ClientSecret: id + SecretSuffix, Metadata: metadataOf(r.Form),
	}
	m.Intents = append(m.Intents, intent)

	switch kind {
	case GoodCard:
		m.setPaymentStatus(intent, "succeeded")
	case ChallengedCard:
		intent.NextAction = map[string]string{"type": "use_stripe_sdk"}
		m.setPaymentStatus(intent, "requires_action")
	case Processing:
		m.setPaymentStatus(intent, "processing")
	case ChargedThen500:
		m.setPaymentStatus(intent, "succeeded")
		return serverError()
	case NotChargedThen500:
		m.setPaymentStatus(intent, "requires_payment_method")
		return serverError()
	default:
		m.setPaymentStatus(intent, "requires_payment_method")
		return Failure(http.StatusPaymentRequired, "card_error", "card_declined", intent)
	}
	return jsonResponse(http.StatusOK, intent)
}

// MoveOn plays a customer or a bank that changes the status of a method's payments, unless they already ended.
func (m *Stripe) MoveOn(method, status string) {
	m.Update(func() {
		for _, intent := range m.Intents {
			if intent.Method == method && intent.Status != "succeeded" && intent.Status != "canceled" {
				m.setPaymentStatus(intent, status)
			}
		}
	})
}

func (m *Stripe) setPaymentStatus(intent *Intent, status string) {
	intent.Status = status
	if status == "requires_payment_method" {
		m.publish("payment_intent.payment_failed", intent.ID, intent)
	} else {
		m.publish("payment_intent."+status, intent.ID, intent)
	}
}

func (m *Stripe) retrievePayment(r request) *Response {
	intent := m.findPayment(r.id)
	if intent == nil {
		return InvalidRequest(http.StatusNotFound, "resource_missing")
	}
	return jsonResponse(http.StatusOK, intent)
}

// searchPayments supports only the lookup's query, and leaves out the status, which could be
// out of date.
func (m *Stripe) searchPayments(r request) *Response {
	found := []Intent{}
	for _, intent := range m.Intents {
		indexed := r.time.Sub(time.Unix(intent.Created, 0)) >= searchLag
		if indexed && r.Form.Get("query") == "metadata['idempotency_key']:'"+intent.Metadata["idempotency_key"]+"'" {
			found = append(found, Intent{ID: intent.ID, Amount: intent.Amount, Currency: intent.Currency, Customer: intent.Customer})
		}
	}
	return pageResponse("search_result", found, false)
}

func (m *Stripe) cancelPayment(r request) *Response {
	intent := m.findPayment(r.id)
	if intent == nil {
		return InvalidRequest(http.StatusNotFound, "resource_missing")
	}
	if m.BeforeCancel != nil {
		m.BeforeCancel(intent)
	}
	if !strings.HasPrefix(intent.Status, "requires_") {
		return Failure(http.StatusBadRequest, "invalid_request_error", "payment_intent_unexpected_state", intent)
	}
	intent.CancellationReason = r.Form.Get("cancellation_reason")
	m.setPaymentStatus(intent, "canceled")
	return jsonResponse(http.StatusOK, intent)
}

func (m *Stripe) findPayment(id string) *Intent {
	if i := slices.IndexFunc(m.Intents, func(intent *Intent) bool { return intent.ID == id }); i >= 0 {
		return m.Intents[i]
	}
	return nil
}

func amountOf(form url.Values) int64 {
	amount, _ := strconv.ParseInt(form.Get("amount"), 10, 64)
	return amount
}

func metadataOf(form url.Values) map[string]string {
	metadata := map[string]string{}
	for parameter := range form {
		if field, ok := strings.CutPrefix(parameter, "metadata["); ok {
			metadata[strings.TrimSuffix(field, "]")] = form.Get(parameter)
		}
	}
	return metadata
}
