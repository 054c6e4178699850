package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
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

// begun is a transaction of the driver whose claim has been answered, or whose caller has left.
type begun struct {
	grant   *grant // nil: the function does not run
	replies chan wait.Reply[driver.TransactResult]
	leave   func() // tells the driver that the caller no longer waits to run the function
}

// transact runs fn in a transaction of the driver. The driver works in its own
// goroutine, so that the call returns soon after the end of ctx, even if the server does
// not answer. fn runs in the goroutine of the caller, so that the caller can recover its
// panics. If the store is silent before fn has been called, the transaction begins again.
//
// A call that may have joined a transaction waits for the driver. Otherwise the caller could
// commit half of the call, or use a session while the driver still does.
func (e *Engine) transact(ctx context.Context, claim driver.ClaimParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	var t begun
	joined := inTransaction(ctx) // until the driver has told
	if joined {
		t, err = e.begin(ctx, ctx, claim)
	} else {
		begin := func(limit context.Context, claim driver.ClaimParams) (begun, error) {
			return e.begin(ctx, limit, claim)
		}
		t, err = request.Send(wait.WithSilence(ctx, wait.Silence), e.driver.store, request.Begin, begin, claim, nil)
	}
	if err != nil {
		return res, err
	}
	defer t.leave()

	if t.grant != nil {
		joined = t.grant.claim.Joined
		t.grant.call(ctx, fn, t.replies)
	}
	r, ok := receiveReply(ctx, t.replies, joined)
	if !ok { // the transaction may be committing right now
		await(&e.background, t.replies)
		r.Err = errors.Join(driver.ErrUnknown, ctx.Err())
	}
	return r.Result, r.Err
}

// begin begins a transaction, and waits for the answer to its claim. It returns an error only if limit ends first, and ctx
// does not. The driver does not get limit, because the function keeps the caller's deadline.
func (e *Engine) begin(ctx, limit context.Context, claim driver.ClaimParams) (begun, error) {
	grants := make(chan *grant)
	waiting, leave := context.WithCancel(context.Background())
	t := begun{replies: make(chan wait.Reply[driver.TransactResult], 1), leave: leave}
	asking, done := context.WithCancel(ctx)
	go func(replies chan<- wait.Reply[driver.TransactResult]) {
		wait.GrowStack()
		defer done()
		p := driver.TransactParams{Claim: claim}
		res, err := e.tx.Transact(asking, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
			g := &grant{tx, c, make(chan functionEnd, 1)}
			select {
			case grants <- g:
				end := <-g.ended
				return end.p, end.err
			case <-waiting.Done():
				return driver.CompleteParams{}, asking.Err()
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
			wait.Receive(asking, t.replies)
			return begun{}, limit.Err()
		}
		<-asking.Done()
		leave()
	}
	return t, nil
}

// receiveReply is like [wait.Receive], but ignores ctx if the call has joined a transaction.
func receiveReply(ctx context.Context, replies <-chan wait.Reply[driver.TransactResult], joined bool) (wait.Reply[driver.TransactResult], bool) {
	if joined {
		return <-replies, true
	}
	return wait.Receive(ctx, replies)
}

// call calls the function. If it panics or calls runtime.Goexit, call waits until the
// driver has rolled back the transaction, and then lets the panic or the exit
// continue.
func (g *grant) call(ctx context.Context, fn driver.TransactFunc, replies <-chan wait.Reply[driver.TransactResult]) {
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
