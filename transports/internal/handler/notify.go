package handler

import (
	"context"
	"log/slog"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
)

// Notify tells the observer and the log of op what has become of a message or an event. name is the name of the handler,
// and info describes the call.
func Notify(ctx context.Context, op *idem.Operation, kind idem.NoticeKind, name string, info idem.Info, reason error) {
	bridge.Of(op).Notify(ctx, uint8(kind), bridge.Call{Name: name, Key: info.Key, Fence: info.Fence, Attempt: info.Attempt}, reason)
}

// LoggerFor returns a logger whose lines have the key of a request, by which an operator finds them. The key is empty if the
// request has none.
func LoggerFor(l *slog.Logger, key string) *slog.Logger {
	if key == "" {
		return l
	}
	return l.With("key", key)
}
