//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemevent"
)

type Order struct{}

type OrderPaid struct {
	ID    string
	Order struct{ ID int64 }
}

var (
	ctx    context.Context
	err    error
	events *idem.Operation
	event  OrderPaid
	d      *idemevent.Dispatcher[OrderPaid]
	mail   func(context.Context, OrderPaid) error
	tell   func(context.Context, OrderPaid) error
)
