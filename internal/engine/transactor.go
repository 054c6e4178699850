package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/engine/request"
)

// grantedTxClaim hands a granted claim from the driver's goroutine to the caller's. The driver
// keeps the transaction open until the function's result arrives on result.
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

// pendingTransaction is a transaction whose claim was answered, or whose caller stopped waiting.
type pendingTransaction struct {
	grant       *grantedTxClaim // nil if the function won't run
	replies     chan wait.Reply[driver.TransactResult]
	stopWaiting func() // tells the driver that nobody is waiting to run the function
}

// transact runs fn in the driver's transaction. The driver gets its own goroutine, so that the call
// can return soon after ctx is done even if the server hangs. fn stays in the caller's goroutine,
// so that the caller can recover its panics. If the store stops responding before fn is called, the
// transaction starts over.
//
// A call that may have joined a transaction always waits for the driver. Otherwise, its caller
// could commit half of the call, or use the connection while the driver still does.
func (e *Engine) transact(ctx context.Context, claim driver.ClaimParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	var t pendingTransaction
	joined := inTransaction(ctx) // a guess, until the driver says whether it joined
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

// beginTransaction starts a transaction and waits for the answer to its claim. It returns an error
// only if limit ends while ctx is still live. The driver doesn't receive limit, because the
// function's context derives from the driver's and has to keep the caller's deadline.
func (e *Engine) beginTransaction(ctx, limit context.Context, claim driver.ClaimParams) (pendingTransaction, error) {
	grants := make(chan *grantedTxClaim)
	waiting, leave := context.WithCancel(context.Background())
	t := pendingTransaction{replies: make(chan wait.Reply[driver.TransactResult], 1), stopWaiting: leave}
	driverCtx, done := context.WithCancel(ctx)
	go func(replies chan<- wait.Reply[driver.TransactResult]) {
		wait.GrowStack()
		defer done()
		res, err := e.transactRecovering(driverCtx, claim, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			g := &grantedTxClaim{tx, c, make(chan functionResult, 1)}
			select {
			case grants <- g:
				end := <-g.result
				return end.completion, end.err
			case <-waiting.Done():
				return driver.CompleteParams{}, driverCtx.Err()
			}
		})
		// Canceling reads the caller's context, so do it before the caller continues. gin reuses
		// its own context after a request.
		done()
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

// transactRecovering turns a panic in the driver's goroutine into the transaction's error. Once fn has
// succeeded, that panic may have followed the commit.
func (e *Engine) transactRecovering(ctx context.Context, claim driver.ClaimParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	var granted driver.ClaimResult
	var mayHaveCommitted bool
	res, err := wait.Recovering(func() (driver.TransactResult, error) {
		p := driver.TransactParams{Claim: claim}
		return e.transactor.Transact(ctx, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			completion, err := fn(tx, c)
			granted, mayHaveCommitted = c, err == nil && !c.Joined
			return completion, err
		})
	})
	if !errors.Is(err, wait.ErrPanicked) {
		return res, err
	}
	if mayHaveCommitted {
		err = errors.Join(driver.ErrUnknown, err)
	}
	return driver.TransactResult{Claim: granted}, err
}

// receiveTxReply waits for the driver, and gives up soon after ctx is done unless the call joined a
// transaction.
func receiveTxReply(ctx context.Context, replies <-chan wait.Reply[driver.TransactResult], joined bool) (wait.Reply[driver.TransactResult], bool) {
	if joined {
		return <-replies, true
	}
	return wait.Receive(ctx, replies)
}

// runFunction calls fn. If fn panics or calls runtime.Goexit, it waits for the driver to roll back
// before letting that continue, so that whoever recovers doesn't find the transaction still open.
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
