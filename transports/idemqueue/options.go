package idemqueue

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// The options of this package embed idem.WrapOption only to implement that interface. They never reach package idem.
type (
	optionalKeyOption struct{ idem.WrapOption }
	maxFailuresOption struct {
		idem.WrapOption

		n int
	}
	orderOption[M any] struct {
		idem.WrapOption

		group func(M) string
	}
)

// WithOptionalKey lets messages without a key through, such as those of a producer that sends no keys yet. It is an
// option of [Handler], [Processor], [BatchHandler] and the middlewares for brokers.
//
// Such a message is not protected: its handler runs at each delivery, and after a failure it is delivered again under
// every guarantee. The handler runs under a random key, so it has an [idem.Attempt] and, under ExactlyOnce, a
// transaction, but its DownstreamKey differs in each delivery. A message whose key function fails is still a dead letter.
// Default: a message without a key is a dead letter.
func WithOptionalKey() idem.WrapOption { return optionalKeyOption{} }

// WithMaxFailures makes a message a dead letter when it has failed n times, so that messages which always fail do not
// stop their queue. It is an option of [Handler], [Processor], [BatchHandler] and the middlewares for brokers. They
// return [idem.ErrConfig] if n is below 1.
//
// A failure does not count if it is transient: if it is marked with [idem.Transient], or if your classifier or the
// default classifier says that it is transient. [idem.ReplayableOnly] does not affect this. Nor does a failure count if the
// store fails, if the message waits for another consumer, if its context ends, or if the handler asks the broker for
// another delivery and returns nil.
//
// All other failures count, such as a violated constraint, an error that idem does not know, a
// commit that the database rejects, a stored outcome that cannot be read, and a nested call whose
// unknown outcome an operator must resolve.
//
// Each process counts in its memory, for up to 100,000 messages at a time. So with three processes,
// a message can fail about three times as often, and a restart resets the count. A message without
// a key is counted only if an adapter for its broker calls the handler. Default: no limit.
func WithMaxFailures(n int) idem.WrapOption { return maxFailuresOption{n: n} }

// WithOrder makes [BatchHandler] keep the order of the messages for which group returns the same text, such as the
// number of an account. They are handled one after the other. If one gets the decision Retry, the later ones of its
// group are not handled, and get Retry too. A dead letter does not hold up its group. A message for which group returns
// "" belongs to no group. Default: only messages with the same key are handled in order.
func WithOrder[M any](group func(M) string) idem.WrapOption { return orderOption[M]{group: group} }

// StopWithin returns a context that lets running handlers continue for at most d after it is cancelled. Then their
// contexts are cancelled too. Messages whose handlers have not begun get the decision Retry at once.
//
// Use it to change the limit of 20 seconds that the adapters for NATS, RabbitMQ, Kafka, Redis Streams and Watermill have,
// or if you call the function of [Handler] yourself, which otherwise passes a cancellation on at once.
//
// With Handle, with Watermill and with the function of Handler, a deadline of the context is a
// timeout for the handler, and is not extended.
func StopWithin(ctx context.Context, d time.Duration) context.Context {
	return delivery.WithStopLimit(ctx, d)
}

// takeOption removes the options of the type O from opts, and returns the last of them.
func takeOption[O idem.WrapOption](opts []idem.WrapOption) (option O, found bool, others []idem.WrapOption) {
	for _, o := range opts {
		if wanted, ok := o.(O); ok {
			option, found = wanted, true
		} else {
			others = append(others, o)
		}
	}
	return option, found, others
}

// isOrderOption reports whether o is the result of [WithOrder], for any type of message.
func isOrderOption(o idem.WrapOption) bool {
	_, ok := o.(interface{ ordersBatches() })
	return ok
}

func (orderOption[M]) ordersBatches() {}
