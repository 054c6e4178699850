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
	transfers   *idem.Operation
	ErrDeclined error
	ErrFunds    error
	debit       func(context.Context, string, int64) (int64, error)
	provider    struct {
		Pay  func(context.Context, string, int64) (string, error)
		Find func(context.Context, string) (string, bool, error)
	}
	err  error
	p    Payout
	book func(context.Context, Payout, string) (int64, error)
)
