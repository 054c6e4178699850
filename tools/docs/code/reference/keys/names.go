//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

type Order struct{ ID int64 }

var (
	ctx         context.Context
	payments    *idem.Operation
	orders      *idem.Operation
	orderNumber string
	customer    string
	order       Order
	charge      func(context.Context) (string, error)
)
