//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

var (
	ctx   context.Context
	order int
	bank  struct {
		Charge func(ctx context.Context, key string, order int) (string, error)
	}
)
