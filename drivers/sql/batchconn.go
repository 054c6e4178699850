package idemsql

import (
	"context"
	"time"
)

const (
	batchConnIdle = 5 * time.Millisecond // how long a connection waits for the next batch
	batchConnLife = time.Second          // after this time, the pool gets it back in any case
	restoreTime   = time.Second          // how long restoring its setting may take
)

// batchConn is a connection on which batches run. On MySQL it takes a round trip to set one up, and another to restore
// it. So a batch passes it on to the next one.
type batchConn struct {
	*conn

	since time.Time
}

// takeBatchConn returns the connection of a batch that has just ended, or one from the pool.
func (s *Store) takeBatchConn(ctx context.Context) (*batchConn, error) {
	select {
	case c := <-s.spareConns:
		return c, nil
	default:
	}

	c, err := s.conns.borrowFor(ctx, forBatches)
	if err != nil {
		return nil, err
	}
	if err := c.change(ctx, s.dialect.inBatches); err != nil {
		return nil, err
	}
	return &batchConn{conn: c, since: time.Now()}, nil
}

// releaseBatchConn offers c to the next batch, unless its batch has failed or others may be waiting for a connection.
// It does not wait for the server.
func (s *Store) releaseBatchConn(c *batchConn, failed bool) {
	if s.dialect.inBatches == nil {
		c.release()
		return
	}
	if failed || c.usable() != nil || s.conns.exhausted() || time.Since(c.since) > batchConnLife {
		go s.closeBatchConn(c)
		return
	}

	go func() {
		select {
		case s.spareConns <- c:
		case <-time.After(batchConnIdle):
			s.closeBatchConn(c)
		}
	}()
}

// closeBatchConn gives c back to the pool as it was.
func (s *Store) closeBatchConn(c *batchConn) {
	ctx, cancel := context.WithTimeout(context.Background(), restoreTime)
	defer cancel()
	c.restore(ctx, s.dialect.inBatches)
}

// executor returns the executor for the statements of a batch.
func (c *batchConn) executor() executor { return c.conn.executor(true) }
