//go:build snippets

package guide

import (
	"context"
	"errors"

	"github.com/idem-go/idem"
)

type Order struct{ ID string }

var (
	order    Order
	payments *idem.Operation
	pay      func(context.Context, Order) (string, error)
	ctx      context.Context
	orders   *idem.Operation
	bank     struct {
		Charge func(context.Context, string, int) (string, error)
	}
	ship, refund func(context.Context) (string, error)
	ErrSoldOut   error
	tenantOf     func(context.Context) string
	ofTenant     func(context.Context, string) context.Context
	mail         struct {
		Receipt func(context.Context, string) error
	}
)
