package idemqueue

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// runExplainingPanic calls f. If that panics and the adapter is going to recover, it logs the stack and
// tells the adapter how to judge m.
//
// The panic continues, because turning it into the handler's error would let a classifier store it as
// a decline, and would hide it from any recovery of the program's own.
func (c *consumer[M, Out]) runExplainingPanic(ctx context.Context, m M, f func()) {
	panicked := delivery.MessageOf(ctx).Panicked
	if panicked == nil {
		f()
		return
	}

	returned := false
	defer func() {
		if !returned {
			panicked(func(ctx context.Context, err error) (bool, error) {
				d := c.decideAfterPanic(ctx, m, err)
				return d.Action == DeadLetter, d.Err
			})
		}
	}()
	core.Of(c.op).RunLoggingPanic(ctx, c.reporter.name, f)
	returned = true
}

// decideAfterPanic counts and reports the panic that err describes as a failure of m.
func (c *consumer[M, Out]) decideAfterPanic(ctx context.Context, m M, err error) Decision {
	key, hasReturned := c.keyAfterPanic(m)
	info := idem.Info{Key: key, Ran: true}

	d := Decision{Action: Retry, Err: err}
	// A failed key function always makes a dead letter, and under AtMostOnce, a redelivery wouldn't
	// run the handler.
	if !hasReturned || key != "" && c.op.Guarantee() == idem.AtMostOnce {
		d.Action = DeadLetter
	}
	d = c.failureLimit.apply(ctx, info, d)
	c.reporter.report(ctx, info, d)
	return d
}

// keyAfterPanic calls the key function, which may be what panicked.
func (c *consumer[M, Out]) keyAfterPanic(m M) (key string, hasReturned bool) {
	defer func() { _ = recover() }()
	key, _ = c.key(m)
	return key, true
}
