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
	orphanKillWait    = 2 * time.Second  // how long a call waits for the end of its transaction
	orphanKillTimeout = 15 * time.Minute // how long the store tries in the background
)

var orphanKillBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: wait.Silence}

// NewTxLockID returns the number that the transaction on c has to lock.
func (c *Conn) NewTxLockID() int64 {
	c.txLockID = rand.Int64() //nolint:gosec // it only has to differ from the others
	return c.txLockID
}

// KillOrphanedTx ends the transaction of c on the server, in the background, if it has a mark. Call it after Release has
// closed the connection. If the server is known to answer, KillOrphanedTx waits a moment, because the next try needs the key.
func (c *Conn) KillOrphanedTx() {
	if c.txLockID == 0 {
		return
	}
	ctx := context.WithoutCancel(c.ctx)
	ended := make(chan struct{})
	until := time.Now().Add(orphanKillTimeout)

	var try func(n int)
	try = func(n int) {
		time.AfterFunc(orphanKillBackoff.Jittered(n), func() {
			found, err := c.pool.killIdleSession(ctx, c.txLockID)
			if (found || c.pool.isNetworkError(err)) && time.Now().Before(until) {
				try(n + 1)
				return
			}
			close(ended)
		})
	}
	try(1)

	if errors.Is(c.Err(), ErrSilent) {
		wait.For(ctx, ended, orphanKillWait)
	}
}

// isNetworkError reports whether err comes from the network, and not from a refusal or a closed pool.
func (p *Pool) isNetworkError(err error) bool {
	_, network := errs.As[net.Error](err)
	return err != nil && (network || p.config.Lost(err) || errors.Is(err, ErrTooLong))
}

// killIdleSession ends the session that has the mark, if it is idle. found reports whether there was such a session.
func (p *Pool) killIdleSession(ctx context.Context, txLockID int64) (found bool, err error) {
	c, err := p.Borrow(ctx)
	if err != nil {
		return false, err
	}
	defer c.Release()
	return p.config.Server.KillIdleSession(ctx, c, txLockID)
}
