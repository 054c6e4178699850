package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"io"
)

// sessionSetting changes a variable of a connection while the store uses it. A nil *sessionSetting does nothing.
type sessionSetting struct {
	on, off string // the statements that change the variable, and restore it
}

// start changes the variable. If it fails, the caller still calls stop, or discards the connection.
func (c *sessionSetting) start(ctx context.Context, conn *sql.Conn) error {
	if c == nil {
		return nil
	}
	_, err := conn.ExecContext(ctx, c.on)
	return err
}

// stop restores the variable, or discards the connection.
func (c *sessionSetting) stop(ctx context.Context, conn *sql.Conn) {
	if c == nil {
		return
	}
	if _, err := conn.ExecContext(ctx, c.off); err != nil {
		discard(conn)
	}
}

// change is start for a borrowed connection. If it fails, it releases the connection.
func (c *conn) change(ctx context.Context, setting *sessionSetting) error {
	if setting == nil {
		return nil
	}
	changed := false
	defer func() {
		if !changed {
			c.discard()
			c.release()
		}
	}()

	err := c.do(ctx, inSession, func(ctx context.Context) error { return setting.start(ctx, c.sql.Conn) })
	changed = err == nil
	return err
}

// restore undoes change, and releases the connection.
func (c *conn) restore(ctx context.Context, setting *sessionSetting) {
	defer c.release()
	if setting == nil || c.unfit.Load() {
		return
	}
	err := c.do(ctx, inSession, func(ctx context.Context) error {
		setting.stop(ctx, c.sql.Conn)
		return nil
	})
	if err != nil {
		c.discard()
	}
}

// closeInner closes the connection of the Go driver, and leaves conn open.
func closeInner(conn *sql.Conn) {
	_ = conn.Raw(func(inner any) error {
		if closer, ok := inner.(io.Closer); ok {
			_ = closer.Close()
		}
		return nil
	})
}

// discard closes a connection, so that the pool does not use it again.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
}
