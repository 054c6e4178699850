package delivery

import (
	"context"
	"log/slog"
)

type loggerKey struct{}

// WithLogger sets the logger that broker adapters find with [Logger].
func WithLogger(ctx context.Context, l *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, l)
}

// Logger returns the logger for broker events, such as a consumer losing its group. It defaults to
// [slog.Default].
func Logger(ctx context.Context) *slog.Logger {
	if l, _ := ctx.Value(loggerKey{}).(*slog.Logger); l != nil {
		return l
	}
	return slog.Default()
}
