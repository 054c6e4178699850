//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
)

type Receipt struct{}

var (
	ctx       context.Context
	key       string
	order     int
	payments  *idem.Operation
	oldRecord func(ctx context.Context, key string) (Receipt, bool, error)
	charge    func(ctx context.Context, order int) (Receipt, error)
)
