//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

type Order struct{ ID string }

var (
	order    Order
	payments *idem.Operation
	pay      func(context.Context, Order) (string, error)
	ctx      context.Context
	tenantOf func(context.Context) string
	ofTenant func(context.Context, string) context.Context
)
