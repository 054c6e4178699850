//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

var (
	ctx      context.Context
	payments *idem.Operation
	charge   func(context.Context) (string, error)
)
