package idemsql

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

func newMark() int64 { return rand.Int64() } //nolint:gosec // it only has to differ from the others

// endLeftover ends the transaction with this mark on the server, in the background. It returns a channel that is
// closed when the transaction has ended, or the store has given up.
func (s *Store) endLeftover(ctx context.Context, on *pool, mark int64) <-chan struct{} {
	ctx = context.WithoutCancel(ctx)
	ended := make(chan struct{})
	until := time.Now().Add(leftoverLife)

	var try func(n int)
	try = func(n int) {
		time.AfterFunc(leftoverBackoff.Jittered(n), func() {
			found, err := on.conns.endMarked(ctx, mark)
			if (found || s.mayRecover(err)) && time.Now().Before(until) {
				try(n + 1)
				return
			}
			close(ended)
		})
	}
	try(1)
	return ended
}

// mayRecover reports whether err comes from the network, and not from a refusal or a closed pool.
func (s *Store) mayRecover(err error) bool {
	_, network := errs.As[net.Error](err)
	return err != nil && (network || s.lost(err) || errors.Is(err, errUnreachable) || errors.Is(err, errTooLong))
}

// endMarked ends the session that has the mark, if it is idle. found reports whether there was such a session.
func (cs *connections) endMarked(ctx context.Context, mark int64) (bool, error) {
	c, err := cs.borrow(ctx)
	if err != nil {
		return false, err
	}
	defer c.release()

	var found bool
	err = c.do(ctx, alone, func(ctx context.Context) (err error) {
		found, err = cs.dialect.sessions.endMarked(ctx, c, mark)
		return err
	})
	return err == nil && found, err
}
