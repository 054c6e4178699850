package handler

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/core"
)

// Inconclusive returns what a handler's function gives [Run] for a response that it would store, but
// that doesn't say whether the request took effect, such as a 504. Duplicates receive the response
// either way, but under AtMostOnce, the key is also listed as unknown until someone settles it.
func Inconclusive[R any](ctx context.Context, op *idem.Operation, response R, cause error) (R, error) {
	if call.KeepInconclusive(ctx, core.Of(op), &response) {
		return response, NotStored(ctx, op, cause)
	}
	return response, nil
}
