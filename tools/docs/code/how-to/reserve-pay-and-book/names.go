//go:build snippets

package guide

import (
	"context"
	"errors"
	"log"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
)

type Transfer struct{ ID string }

type Payout struct {
	From, Key string
	Cents     int64
}

var (
	ctx         context.Context
	store       driver.Driver
	ledger      *idem.Operation
	p           *idemtest.Process
	transfer    Transfer
	ErrDeclined error
	ErrFunds    error
	announce    func(context.Context, Transfer) error
	debit       func(context.Context, string, int64) (int64, error)
	book        func(context.Context, Payout, string) (Transfer, error)
	cache       struct{ Drop func(context.Context, string) }
	provider    struct {
		Pay func(context.Context, string, int64) (string, error)
	}
)
