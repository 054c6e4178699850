package guide

import (
	"context"
	"errors"
	"log"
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
	ErrDeclined error
	ErrFunds    error
	debit       func(context.Context, string, int64) (int64, error)
	provider    struct {
		Pay func(context.Context, string, int64) (string, error)
	}
	err    error
	payout Payout
	book   func(context.Context, Payout, string) (int64, error)
)
