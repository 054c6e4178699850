package transportkit

import (
	"context"

	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
)

// Notify reports what happened to a message or an event to op's observer, and logs it, subject to a rate
// limit. kind is an idem.NoticeKind, and handler is the name of the message's handler.
func Notify(ctx context.Context, op *core.Operation, kind uint8, handler string, info core.Info, reason error) {
	n := core.Notice{Kind: engine.NoticeKind(kind), Info: core.Info{Key: info.Key, Fence: info.Fence, Attempt: info.Attempt}, Err: reason}
	op.NotifyAboutMessageOrJob(ctx, n.Kind.String(), handler, n)
}
