//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

type (
	Order   struct{ ID string }
	Receipt struct{}
	Charge  struct{}
)

var (
	order    Order
	ctx      context.Context
	payments *idem.Operation
	bank     struct {
		Charge func(context.Context, Order) (Charge, error)
	}
	orders struct {
		Create func(context.Context, Order, Charge) (int, error)
	}
	mail struct {
		Send func(context.Context, Order) (Receipt, error)
	}
)
