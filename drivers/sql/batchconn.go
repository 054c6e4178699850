package idemsql

import (
	"context"
	"database/sql"
	"time"
)

const (
	batchConnIdle = 5 * time.Millisecond // how long a connection waits for the next batch
	batchConnLife = time.Second          // after this time, the pool gets it back in any case
	restoreTime   = time.Second          // how long restoring its setting may take
)

// batchConn is a connection on which batches run. It takes several round trips to set one up, because database/sql
// cannot use the prepared statements of a pool on a given connection. So a batch passes it on to the next one.
type batchConn struct {
	conn     *sql.Conn
	prepared map[string]*sql.Stmt // by their text; nil: statements are not prepared
	since    time.Time
}

// takeBatchConn returns the connection of a batch that has just ended, or one from the pool.
func (s *Store) takeBatchConn(ctx context.Context) (*batchConn, error) {
	select {
	case c := <-s.spareConns:
		return c, nil
	default:
	}

	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer endBatch(conn, new([]*request), func() {})

	c := &batchConn{conn: conn, since: time.Now()}
	if !s.config.unprepared && !s.config.pgx {
		c.prepared = map[string]*sql.Stmt{}
	}
	if err := s.dialect.inBatches.start(ctx, conn); err != nil {
		discard(conn)
		return nil, err
	}
	return c, nil
}

// releaseBatchConn offers c to the next batch, unless its batch has failed or others may be waiting for a connection.
// It does not wait for the server.
func (s *Store) releaseBatchConn(c *batchConn, failed bool) {
	if c.prepared == nil && s.dialect.inBatches == nil {
		_ = c.conn.Close() // nothing was set up
		return
	}

	pool := s.stats()
	exhausted := pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections
	if failed || exhausted || time.Since(c.since) > batchConnLife {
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

	for _, st := range c.prepared {
		_ = st.Close()
	}
	s.dialect.inBatches.stop(ctx, c.conn)
	_ = c.conn.Close()
}

func (c *batchConn) executor(ctx context.Context, text string) (executor, error) {
	if c.prepared == nil {
		return executor{text: c.conn}, nil
	}
	if c.prepared[text] == nil {
		st, err := c.conn.PrepareContext(ctx, text)
		if err != nil {
			return executor{}, err
		}
		c.prepared[text] = st
	}
	return executor{stmt: c.prepared[text]}, nil
}
