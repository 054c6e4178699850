package handler

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
)

// Notify tells the observer and the log of op what has become of a message or an event. name is that of its handler,
// and info that of its call.
func Notify(ctx context.Context, op *idem.Operation, kind idem.NoticeKind, name string, info idem.Info, reason error) {
	bridge.Of(op).Notify(ctx, uint8(kind), bridge.Call{Name: name, Key: info.Key, Fence: info.Fence, Attempt: info.Attempt}, reason)
}
