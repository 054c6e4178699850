package guide

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Payout struct {
	Customer, Key string
	Cents         int64
}

var (
	db          *sql.DB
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
