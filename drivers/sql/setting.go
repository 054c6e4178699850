package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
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

// discard closes a connection, so that the pool does not use it again.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
}
