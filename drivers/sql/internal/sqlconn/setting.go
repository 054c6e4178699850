package sqlconn

import (
	"context"
	"database/sql"
)

// Setting changes a session variable only while the store is using a connection. A nil *Setting
// does nothing.
type Setting struct {
	On, Off string // the statements that change the variable, and restore it
}

// Start changes the variable. Even if it fails, the caller must call Stop or discard the
// connection.
func (s *Setting) Start(ctx context.Context, conn *sql.Conn) error {
	if s == nil {
		return nil
	}
	_, err := conn.ExecContext(ctx, s.On)
	return err
}

// Stop restores the variable. If that fails, it discards the connection so that the next user
// doesn't inherit the setting.
func (s *Setting) Stop(ctx context.Context, conn *sql.Conn) {
	if s == nil {
		return
	}
	if _, err := conn.ExecContext(ctx, s.Off); err != nil {
		discardConn(conn)
	}
}

// ApplySetting changes a variable on a borrowed connection. If that fails, it releases the
// connection, so the caller must not.
func (c *Conn) ApplySetting(ctx context.Context, s *Setting) error {
	if s == nil {
		return nil
	}
	changed := false
	defer func() {
		if !changed {
			c.Discard()
			c.Release()
		}
	}()

	err := c.Do(ctx, func(ctx context.Context) error { return s.Start(ctx, c.sql.Conn) })
	changed = err == nil
	return err
}

// RestoreAndRelease undoes ApplySetting, and releases the connection.
func (c *Conn) RestoreAndRelease(ctx context.Context, s *Setting) {
	defer c.Release()
	if s == nil || c.Discarded() {
		return
	}
	err := c.Do(ctx, func(ctx context.Context) error {
		s.Stop(ctx, c.sql.Conn)
		return nil
	})
	if err != nil {
		c.Discard()
	}
}
