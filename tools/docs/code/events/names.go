//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemevent"
)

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
)

var mail func(context.Context, OrderPaid) error
var tell func(context.Context, OrderPaid) error
