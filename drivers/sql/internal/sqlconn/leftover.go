package sqlconn

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/wait"
)

// If the connection of a transaction dies silently, the server keeps the transaction and the lock on its key, for
// minutes or hours. So each transaction of the store also locks a random number, its mark. By that, another connection
// finds the session and ends it. A session that is running a statement is left alone, because it may be committing.

const (
	leftoverWait = 2 * time.Second  // how long a call waits for the end of its transaction
	leftoverLife = 15 * time.Minute // how long the store tries in the background
)

var leftoverBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: wait.Silence}

// NewMark returns the number that the transaction on c has to lock.
func (c *Conn) NewMark() int64 {
	c.mark = rand.Int64() //nolint:gosec // it only has to differ from the others
	return c.mark
}

// EndLeftover ends the transaction of c on the server, in the background, if it has a mark. Call it after Release has
// closed the connection. If the server is known to answer, EndLeftover waits a moment, because the next try needs the key.
func (c *Conn) EndLeftover() {
	if c.mark == 0 {
		return
	}
	ctx := context.WithoutCancel(c.ctx)
	ended := make(chan struct{})
	until := time.Now().Add(leftoverLife)

	var try func(n int)
	try = func(n int) {
		time.AfterFunc(leftoverBackoff.Jittered(n), func() {
			found, err := c.pool.endMarked(ctx, c.mark)
			if (found || c.pool.mayRecover(err)) && time.Now().Before(until) {
				try(n + 1)
				return
			}
			close(ended)
		})
	}
	try(1)

	if errors.Is(c.Err(), ErrSilent) {
		wait.For(ctx, ended, leftoverWait)
	}
}

// mayRecover reports whether err comes from the network, and not from a refusal or a closed pool.
func (p *Pool) mayRecover(err error) bool {
	_, network := errs.As[net.Error](err)
	return err != nil && (network || p.config.Lost(err) || errors.Is(err, ErrTooLong))
}

// endMarked ends the session that has the mark, if it is idle. found reports whether there was such a session.
func (p *Pool) endMarked(ctx context.Context, mark int64) (found bool, err error) {
	c, err := p.Borrow(ctx)
	if err != nil {
		return false, err
	}
	defer c.Release()
	return p.config.Server.EndMarked(ctx, c, mark)
}
