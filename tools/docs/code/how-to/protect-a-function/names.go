//go:build snippets

package guide

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/tools/docs/code/anthropic"
)

type Order struct{ ID int64 }

var (
	ctx         context.Context
	payments    *idem.Operation
	store       driver.Driver
	order       Order
	charge      func(context.Context) (string, error)
	chargeOrder func(context.Context, Order) (string, error)
	orders      *idem.Operation
	orderNumber string
	customer    string
	customers   []string
	zone        *time.Location
	bill        func(customer string) func(context.Context) error
)
