package stripemock

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/stripe/stripe-go/v87"
)

// These are the ways in which a refund can begin, other than by succeeding.
const (
	SlowRefund         = "slow"
	RefundedThen500    = "refunded-then-500"
	NotRefundedThen500 = "not-refunded-then-500"
)

// refundsPerPage is small, so that clients have to ask for more pages.
const refundsPerPage = 2

// Refund is a refund as Stripe sends it.
//
//nolint:tagliatelle // Stripe's names
type Refund struct {
	ID       string            `json:"id"`
	Amount   int64             `json:"amount"`
	Payment  string            `json:"payment_intent"`
	Status   string            `json:"status"`
	Metadata map[string]string `json:"metadata"`
}

func validateRefund(form url.Values) *Response {
	if amountOf(form) < 1 {
		return InvalidRequest(http.StatusBadRequest, "parameter_invalid_integer")
	}
	return nil
}

func (m *Stripe) createRefund(r request) *Response {
	intent := m.findPayment(r.Form.Get("payment_intent"))
	if intent == nil || intent.Status != "succeeded" {
		return InvalidRequest(http.StatusBadRequest, "resource_missing")
	}
	if m.Refunded(intent.ID)+amountOf(r.Form) > intent.Amount {
		return InvalidRequest(http.StatusBadRequest, "charge_already_refunded")
	}

	var kind string
	if m.RefundKind != nil {
		kind = m.RefundKind()
	}
	if kind == NotRefundedThen500 {
		return serverError()
	}

	refund := &Refund{
		ID: fmt.Sprint("re_", len(m.Refunds)+1), Amount: amountOf(r.Form), Payment: intent.ID, Status: "succeeded", Metadata: metadataOf(r.Form),
	}
	if kind == SlowRefund {
		refund.Status = string(stripe.RefundStatusPending)
	}
	m.Refunds = append(m.Refunds, refund)
	m.publish("refund.created", refund.ID, refund)
	if kind == RefundedThen500 {
		return serverError()
	}
	return jsonResponse(http.StatusOK, refund)
}

// EndRefund plays a bank that accepts or rejects a refund.
func (m *Stripe) EndRefund(id, status string) {
	m.Update(func() {
		for _, refund := range m.Refunds {
			if refund.ID != id {
				continue
			}
			refund.Status = status
			m.publish("refund.updated", id, refund)
			if refund.Status == string(stripe.RefundStatusFailed) {
				m.publish("refund.failed", id, refund)
			}
		}
	})
}

// Refunded returns the total of a payment's refunds that didn't fail.
func (m *Stripe) Refunded(paymentID string) (cents int64) {
	for _, refund := range m.Refunds {
		if refund.Payment == paymentID && refund.Status != string(stripe.RefundStatusFailed) {
			cents += refund.Amount
		}
	}
	return cents
}

func (m *Stripe) retrieveRefund(r request) *Response {
	for _, refund := range m.Refunds {
		if refund.ID == r.id {
			return jsonResponse(http.StatusOK, refund)
		}
	}
	return InvalidRequest(http.StatusNotFound, "resource_missing")
}

func (m *Stripe) listRefunds(r request) *Response {
	found := []*Refund{}
	for _, refund := range slices.Backward(m.Refunds) {
		if refund.ID == r.Form.Get("starting_after") {
			found = found[:0]
		} else if refund.Payment == r.Form.Get("payment_intent") {
			found = append(found, refund)
		}
	}
	page := found[:min(len(found), refundsPerPage)]
	return pageResponse("list", page, len(page) < len(found))
}
