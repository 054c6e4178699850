//go:build snippets

package guide

import (
	"context"
	"errors"

	"github.com/idem-go/idem"
)

var (
	ctx    context.Context
	orders *idem.Operation
	bank   struct {
		Charge func(context.Context, string, int) (string, error)
	}
	ship       func(context.Context) (string, error)
	refund     func(context.Context) (string, error)
	ErrSoldOut error
	mail       struct {
		Receipt func(context.Context, string) error
	}
)
