package idemqueue

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/handler"
)

// BatchHandler is like [Handler], but for a consumer that gets many messages at once. The returned
// function handles each message as [Handler] does, up to 32 of them at the same time, and returns a
// decision for each message, in the same order. fn must be safe for concurrent use.
// [idem.WrapBatch] says which messages are handled one after the other.
func BatchHandler[M any](
	op *idem.Operation, name string, key idem.KeyFunc[M], fn func(context.Context, M) error, opts ...idem.WrapOption,
) (func(context.Context, []M) []Decision, error) {
	if fn == nil {
		return nil, errNoHandler
	}
	if key == nil {
		return nil, &idem.Error{Reason: idem.ErrConfig, Detail: "idemqueue: the key function is nil: use idem.KeyOf, or write one"}
	}
	op, opts, err := handler.ForRedelivery(op, opts)
	if err != nil {
		return nil, err
	}
	wrapped, err := idem.WrapBatchResult(op, name, key, func(ctx context.Context, m M) (struct{}, error) {
		return struct{}{}, fn(ctx, m)
	}, opts...)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, messages []M) []Decision {
		decisions := make([]Decision, len(messages))
		open := make([]int, len(messages)) // the indexes of the messages that have no decision yet
		for i := range open {
			open[i] = i
		}
		outlast(ctx, func() (outage error) {
			batch := make([]M, len(open))
			for i, at := range open {
				batch[i] = messages[at]
			}
			results, errs := wrapped(ctx, batch)
			var failed []int
			for i, at := range open {
				decisions[at] = decide(ctx, op, results[i].Info, errs[i])
				if err := reasonToKeep(ctx, messages[at], results[i].Info, decisions[at]); err != nil {
					failed, outage = append(failed, at), err
				}
			}
			open = failed
			return outage
		})
		return decisions
	}, nil
}
