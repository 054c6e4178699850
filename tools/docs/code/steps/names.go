//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

var (
	ctx    context.Context
	orders *idem.Operation
	bank   struct {
		Charge func(context.Context, string, int) (string, error)
	}
	mail struct {
		Receipt func(context.Context, string) error
	}
)
