package delivery

import (
	"context"
	"log/slog"
)

type loggerKey struct{}

// WithLogger returns a context in which [Logger] returns l.
func WithLogger(ctx context.Context, l *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, l)
}

// Logger returns the logger for a consumer's log lines about its broker.
func Logger(ctx context.Context) *slog.Logger {
	if l, _ := ctx.Value(loggerKey{}).(*slog.Logger); l != nil {
		return l
	}
	return slog.Default()
}
