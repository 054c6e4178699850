package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/wait"
)

// grantedTxClaim is a claim that the store has granted in a transaction. The driver keeps the
// transaction open until the function's result arrives on grantedTxClaim.result.
type grantedTxClaim struct {
	tx     context.Context //nolint:containedctx // the goroutine of the driver passes it to that of the call
	claim  driver.ClaimResult
	result chan functionResult
}

type functionResult struct {
	completion driver.CompleteParams
	err        error
}

var errFunctionDidNotReturn = errors.New("the function panicked or called runtime.Goexit")

// pendingTransaction is a transaction of the driver whose claim has been answered, or whose caller's context has ended.
type pendingTransaction struct {
	grant       *grantedTxClaim // nil: the function does not run
	replies     chan wait.Reply[driver.TransactResult]
	stopWaiting func() // tells the driver that the caller no longer waits to run the function
}

// transact runs fn in a transaction of the driver. The driver works in its own
// goroutine, so that the call returns soon after the end of ctx, even if the server does
// not answer. fn runs in the goroutine of the caller, so that the caller can recover its
// panics. If the store does not reply before fn has been called, the transaction begins again.
//
// A call that may have joined a transaction waits for the driver. Otherwise the caller could
// commit half of the call, or use a session while the driver still does.
func (e *Engine) transact(ctx context.Context, claim driver.ClaimParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	var t pendingTransaction
	joined := inTransaction(ctx) // a guess, until the driver's reply says whether the call has joined
	if joined {
		t, err = e.beginTransaction(ctx, ctx, claim)
	} else {
		begin := func(limit context.Context, claim driver.ClaimParams) (pendingTransaction, error) {
			return e.beginTransaction(ctx, limit, claim)
		}
		t, err = request.Send(wait.WithReplyTimeout(ctx, wait.ReplyTimeout), e.timeLimited.store, request.Begin, begin, claim, nil)
	}
	if err != nil {
		return res, err
	}
	defer t.stopWaiting()

	if t.grant != nil {
		joined = t.grant.claim.Joined
		t.grant.runFunction(ctx, fn, t.replies)
	}
	r, ok := receiveTxReply(ctx, t.replies, joined)
	if !ok { // the transaction may be committing right now
		trackUntilReply(&e.background, t.replies)
		r.Err = errors.Join(driver.ErrUnknown, ctx.Err())
	}
	return r.Result, r.Err
}

// beginTransaction begins a transaction, and waits for the answer to its claim. It returns an error only if limit ends first, and ctx
// does not. The driver does not get limit, because the function keeps the caller's deadline.
func (e *Engine) beginTransaction(ctx, limit context.Context, claim driver.ClaimParams) (pendingTransaction, error) {
	grants := make(chan *grantedTxClaim)
	waiting, leave := context.WithCancel(context.Background())
	t := pendingTransaction{replies: make(chan wait.Reply[driver.TransactResult], 1), stopWaiting: leave}
	driverCtx, done := context.WithCancel(ctx)
	go func(replies chan<- wait.Reply[driver.TransactResult]) {
		wait.GrowStack()
		defer done()
		p := driver.TransactParams{Claim: claim}
		res, err := e.transactor.Transact(driverCtx, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			g := &grantedTxClaim{tx, c, make(chan functionResult, 1)}
			select {
			case grants <- g:
				end := <-g.result
				return end.completion, end.err
			case <-waiting.Done():
				return driver.CompleteParams{}, driverCtx.Err()
			}
		})
		replies <- wait.Reply[driver.TransactResult]{Result: res, Err: err}
	}(t.replies)

	select {
	case t.grant = <-grants:
	case r := <-t.replies:
		t.replies <- r
	case <-limit.Done():
		if !request.HasEnded(ctx) {
			done()
			leave()
			wait.Receive(driverCtx, t.replies)
			return pendingTransaction{}, limit.Err()
		}
		<-driverCtx.Done()
		leave()
	}
	return t, nil
}

// receiveTxReply is like [wait.Receive], but ignores ctx if the call has joined a transaction.
func receiveTxReply(ctx context.Context, replies <-chan wait.Reply[driver.TransactResult], joined bool) (wait.Reply[driver.TransactResult], bool) {
	if joined {
		return <-replies, true
	}
	return wait.Receive(ctx, replies)
}

// runFunction calls fn. If fn panics or calls runtime.Goexit, runFunction waits until the driver has rolled back the transaction,
// and then lets the panic or the exit continue.
func (g *grantedTxClaim) runFunction(ctx context.Context, fn driver.TransactFunc, replies <-chan wait.Reply[driver.TransactResult]) {
	end, returned := functionResult{err: errFunctionDidNotReturn}, false
	defer func() {
		g.result <- end
		if !returned {
			_, _ = receiveTxReply(ctx, replies, g.claim.Joined)
		}
	}()
	end.completion, end.err = fn(g.tx, g.claim)
	returned = true
}
