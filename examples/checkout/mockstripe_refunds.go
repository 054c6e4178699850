package main

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/stripe/stripe-go/v87"
)

// These are the ways in which a refund can begin, other than by succeeding.
const (
	slowRefund         = "slow"
	refundedThen500    = "refunded-then-500"
	notRefundedThen500 = "not-refunded-then-500"
)

// refundsPerPage is small, so that clients have to ask for more pages.
const refundsPerPage = 2

//nolint:tagliatelle // Stripe's names
type mockRefund struct {
	ID       string            `json:"id"`
	Amount   int64             `json:"amount"`
	Payment  string            `json:"payment_intent"`
	Status   string            `json:"status"`
	Metadata map[string]string `json:"metadata"`
}

func validateRefund(form url.Values) *mockResponse {
	if amountOf(form) < 1 {
		return invalidRequest(http.StatusBadRequest, "parameter_invalid_integer")
	}
	return nil
}

func (m *mockStripe) createRefund(r mockRequest) *mockResponse {
	intent := m.findPayment(r.form.Get("payment_intent"))
	if intent == nil || intent.Status != "succeeded" {
		return invalidRequest(http.StatusBadRequest, "resource_missing")
	}
	if m.refunded(intent.ID)+amountOf(r.form) > intent.Amount {
		return invalidRequest(http.StatusBadRequest, "charge_already_refunded")
	}

	var kind string
	if m.refundKind != nil {
		kind = m.refundKind()
	}
	if kind == notRefundedThen500 {
		return serverError()
	}

	refund := &mockRefund{
		ID: fmt.Sprint("re_", len(m.refunds)+1), Amount: amountOf(r.form), Payment: intent.ID, Status: "succeeded", Metadata: metadataOf(r.form),
	}
	if kind == slowRefund {
		refund.Status = string(stripe.RefundStatusPending)
	}
	m.refunds = append(m.refunds, refund)
	m.publish("refund.created", refund.ID, refund)
	if kind == refundedThen500 {
		return serverError()
	}
	return jsonResponse(http.StatusOK, refund)
}

func (m *mockStripe) refunded(paymentID string) (cents int64) {
	for _, refund := range m.refunds {
		if refund.Payment == paymentID && refund.Status != string(stripe.RefundStatusFailed) {
			cents += refund.Amount
		}
	}
	return cents
}

func (m *mockStripe) retrieveRefund(r mockRequest) *mockResponse {
	for _, refund := range m.refunds {
		if refund.ID == r.id {
			return jsonResponse(http.StatusOK, refund)
		}
	}
	return invalidRequest(http.StatusNotFound, "resource_missing")
}

func (m *mockStripe) listRefunds(r mockRequest) *mockResponse {
	found := []*mockRefund{}
	for _, refund := range slices.Backward(m.refunds) {
		if refund.ID == r.form.Get("starting_after") {
			found = found[:0]
		} else if refund.Payment == r.form.Get("payment_intent") {
			found = append(found, refund)
		}
	}
	page := found[:min(len(found), refundsPerPage)]
	return pageResponse("list", page, len(page) < len(found))
}
