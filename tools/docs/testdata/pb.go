// Package pb stands for the code that protoc generates from the user's files.
package pb

import (
	"net/http"

	"connectrpc.com/connect"
)

const (
	Payments_Charge_FullMethodName     = "/payments.v2.Payments/Charge"
	Payments_ChargeCard_FullMethodName = "/payments.v2.Payments/ChargeCard"
	Payments_Pay_FullMethodName        = "/payments.v2.Payments/Pay"
	PaymentsChargeProcedure            = "/payments.v2.Payments/Charge"
)

type (
	ChargeRequest struct{}
	Receipt       struct{}
)

func (*ChargeRequest) GetCard() string  { return "" }
func (*ChargeRequest) GetAmount() int64 { return 0 }

func NewPaymentsHandler(any, ...connect.HandlerOption) (string, http.Handler) { return "", nil }

func NewPaymentsClient(connect.HTTPClient, string, ...connect.ClientOption) any { return nil }
