package handler

import (
	"context"
	"log/slog"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
)

// Notify tells the observer and the log of op what has become of a message or an event. name is that of its handler,
// and info that of its call.
func Notify(ctx context.Context, op *idem.Operation, kind idem.NoticeKind, name string, info idem.Info, reason error) {
	bridge.Of(op).Notify(ctx, uint8(kind), bridge.Call{Name: name, Key: info.Key, Fence: info.Fence, Attempt: info.Attempt}, reason)
}

// KeyAttr returns the attribute by which an operator finds the log lines of a request. If the key is empty, so is the
// attribute, and the log leaves it out.
func KeyAttr(key string) slog.Attr {
	if key == "" {
		return slog.Attr{}
	}
	return slog.String("key", key)
}
