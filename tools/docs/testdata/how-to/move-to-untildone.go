package guide

import (
	"context"
	"errors"

	"github.com/idem-go/idem"
)

var (
	payments    *idem.Operation
	finishLater func(context.Context, Order) error
)
