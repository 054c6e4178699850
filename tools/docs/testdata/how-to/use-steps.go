package guide

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type Payout struct {
	Customer, Key string
	Cents         int64
}

var (
	ctx         context.Context
	store       driver.Driver
	ledger      *idem.Operation
	payments    *idem.Operation
	findPayment idem.ReconcileFunc
	ErrDeclined error
	ErrFunds    error
	debit       func(context.Context, string, int64) (int64, error)
	provider    struct {
		Pay func(context.Context, string, int64) (string, error)
	}
	w          http.ResponseWriter
	r          *http.Request
	err        error
	payout     Payout
	payOutOnce func(context.Context, Payout) (int64, error)
	book       func(context.Context, Payout, string) (int64, error)
)
