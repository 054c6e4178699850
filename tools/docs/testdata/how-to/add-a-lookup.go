package guide

import (
	"context"

	"github.com/idem-go/idem"
)

type Order struct{ ID string }

type Receipt struct{ ID string }

var (
	ctx    context.Context
	key    func() string
	order  Order
	cards  idem.Provider
	client struct {
		Charge func(context.Context, string, Order) (Receipt, error)
		Find   func(context.Context, string) (Receipt, bool, error)
	}
)
