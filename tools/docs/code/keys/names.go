//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type Order struct{ ID int64 }

var (
	ctx          context.Context
	payments     *idem.Operation
	orders       *idem.Operation
	orderNumber  string
	store        driver.Driver
	customer     string
	order        Order
	charge       func(context.Context) (string, error)
	sendInvoices func(context.Context) error
	chargeOrder  func(context.Context, Order) (string, error)
	bank         struct {
		Charge func(ctx context.Context, key string, order Order) (string, error)
	}
)
