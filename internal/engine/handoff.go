package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

// grant is a claim that the store has granted in a transaction. The driver keeps the
// transaction open until the function's result arrives on grant.ended.
type grant struct {
	tx    context.Context //nolint:containedctx // the goroutine of the driver passes it to that of the call
	claim driver.ClaimResult
	ended chan functionEnd
}

type functionEnd struct {
	p   driver.CompleteParams
	err error
}

var errAborted = errors.New("the function did not return")

// beginTransaction is like tryTransaction, but begins again if the store is silent before fn has been called.
func (e *Engine) beginTransaction(ctx context.Context, claim driver.ClaimParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	began := time.Now()
	for try := 1; ; try++ {
		res, silent, err := e.tryTransaction(ctx, claim, wait.SilenceOf(century, try), fn)
		if !silent || try == claimTries || time.Since(began) >= claimTime {
			return res, err
		}
	}
}

// tryTransaction runs fn in a transaction of the driver. The driver works in its own
// goroutine, so that the call returns soon after the end of ctx, even if the server does
// not answer. fn runs in the goroutine of the caller, so that the caller can recover its
// panics.
//
// A call that may have joined a transaction waits for the driver. Otherwise the caller could
// commit half of the call, or use a session while the driver still does.
//
// silent reports whether the driver has neither answered nor granted the claim within limit.
func (e *Engine) tryTransaction(
	ctx context.Context, claim driver.ClaimParams, limit time.Duration, fn driver.TransactFunc,
) (res driver.TransactResult, silent bool, err error) {
	grants := make(chan grant)
	waiting, leave := context.WithCancel(context.Background()) // cancelled once the caller is no longer waiting to run fn
	defer leave()
	replies := make(chan wait.Reply[driver.TransactResult], 1)
	joined := ctx.Value(driver.TransactionKey{}) != nil // until the driver has told
	asking, done := context.WithCancel(ctx)
	beginning, begun := e.limitBeginning(ctx, joined, limit)
	defer begun()
	go func() {
		defer done()
		p := driver.TransactParams{Claim: claim}
		res, err := e.tx.Transact(asking, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			g := grant{tx, c, make(chan functionEnd, 1)}
			select {
			case grants <- g:
				end := <-g.ended
				return end.p, end.err
			case <-waiting.Done():
				return driver.CompleteParams{}, asking.Err()
			}
		})
		replies <- wait.Reply[driver.TransactResult]{Result: res, Err: err}
	}()

	select {
	case r := <-replies:
		return r.Result, false, r.Err
	case g := <-grants:
		begun()
		joined = g.claim.Joined
		g.run(ctx, fn, replies)
	case <-beginning.Done():
		if !hasEnded(ctx) {
			done()
			leave()
			wait.Receive(asking, replies)
			e.limited.prober.await(ctx)
			return driver.TransactResult{}, true, fmt.Errorf("%w within %v", errSilent, limit)
		}
		<-asking.Done()
		leave()
	}
	r, ok := receiveReply(ctx, replies, joined)
	if !ok { // the transaction may be committing right now
		await(&e.background, replies)
		r.Err = errors.Join(driver.ErrUnknown, ctx.Err())
	}
	return r.Result, false, r.Err
}

// limitBeginning returns a context that ends when a transaction has taken too long to claim its key, or when ctx ends.
// The driver does not get it, because the function keeps the caller's deadline.
func (e *Engine) limitBeginning(ctx context.Context, joined bool, limit time.Duration) (context.Context, context.CancelFunc) {
	if joined || e.limited == nil || e.limited.traits.LimitsRequests {
		return ctx, func() {}
	}
	return e.limited.limitedContext(ctx, limit)
}

// receiveReply is like [wait.Receive], but ignores ctx if the call has joined a transaction.
func receiveReply(ctx context.Context, replies <-chan wait.Reply[driver.TransactResult], joined bool) (wait.Reply[driver.TransactResult], bool) {
	if joined {
		return <-replies, true
	}
	return wait.Receive(ctx, replies)
}

// run runs the function. If it panics or calls runtime.Goexit, run waits until the
// driver has rolled back the transaction, and then lets the panic or the exit
// continue.
func (g *grant) run(ctx context.Context, fn driver.TransactFunc, replies <-chan wait.Reply[driver.TransactResult]) {
	end, returned := functionEnd{err: errAborted}, false
	defer func() {
		g.ended <- end
		if !returned {
			_, _ = receiveReply(ctx, replies, g.claim.Joined)
		}
	}()
	end.p, end.err = fn(g.tx, g.claim)
	returned = true
}
