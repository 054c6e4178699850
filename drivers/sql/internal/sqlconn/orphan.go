package sqlconn

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

// If a transaction's connection dies silently, the server keeps the transaction and its key's lock
// for minutes or hours. Each of the store's transactions therefore also locks a random number, its
// lock ID, which lets another connection find the orphaned session and kill it. A session that's
// running a statement is left alone, because it may be committing.

const (
	orphanKillCallerWait   = 2 * time.Second  // how long a call waits for its orphaned transaction to be killed
	orphanKillRetryTimeout = 15 * time.Minute // how long the store keeps trying in the background
)

var orphanKillBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: wait.ReplyTimeout}

// NewTxLockID picks the random number that c's transaction must lock, so that [Conn.KillOrphanedTx]
// can find it.
func (c *Conn) NewTxLockID() int64 {
	c.txLockID = rand.Int64() //nolint:gosec // it only has to differ from the others
	return c.txLockID
}

// KillOrphanedTx ends c's transaction on the server in the background, if it has a lock ID. Call it
// after Release closes the connection. If the server is known to be reachable, it waits briefly for
// the kill, because the retry needs the key's lock.
func (c *Conn) KillOrphanedTx() {
	if c.txLockID == 0 {
		return
	}
	ctx := context.WithoutCancel(c.ctx)
	ended := make(chan struct{})
	until := time.Now().Add(orphanKillRetryTimeout)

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
		wait.For(ctx, ended, orphanKillCallerWait)
	}
}

// isNetworkError reports whether err comes from the network, rather than from the server or a
// closed pool.
func (p *Pool) isNetworkError(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return err != nil && (network || p.config.Lost(err) || errors.Is(err, ErrTooLong))
}

// killIdleSession kills the session that holds txLockID, if it is idle. found reports whether any
// session held the lock.
func (p *Pool) killIdleSession(ctx context.Context, txLockID int64) (found bool, err error) {
	c, err := p.Borrow(ctx)
	if err != nil {
		return false, err
	}
	defer c.Release()
	return p.config.Server.KillIdleSession(ctx, c, txLockID)
}
