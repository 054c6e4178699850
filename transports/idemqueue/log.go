package idemqueue

import (
	"context"
	"log/slog"

	"github.com/idem-go/idem/transports/internal/delivery"
)

// ContextWithLogger returns a context for the Run of idemkafka, idemnats or idemstreams. Run then logs events of the broker
// to l, for example that the consumer has lost its group. Default, and if l is nil: [slog.Default]. Log lines about a
// message or the store go to the logger of the operation.
func ContextWithLogger(ctx context.Context, l *slog.Logger) context.Context {
	return delivery.WithLogger(ctx, l)
}
