package storeclock

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Rewriting returns a connector for lib/pq, MySQL, MariaDB, or SQLite whose statements read the
// clock c. Until the clock moves, they're sent unchanged.
func (c *Clock) Rewriting(d driver.Driver, dsn string) driver.Connector {
	return rewritingConnector{driver: d, dsn: dsn, clock: c}
}

// rewrite adds an offset to each reading of the clock in a statement.
func rewrite(statement string, ahead time.Duration) string {
	if ahead == 0 {
		return statement
	}
	seconds := strconv.FormatFloat(ahead.Seconds(), 'f', 3, 64)
	for _, clock := range []struct{ reading, offset string }{
		{"date_part('epoch', clock_timestamp())", seconds},
		{"date_part('epoch', statement_timestamp())", seconds},
		{"UTC_TIMESTAMP(6)", fmt.Sprintf("INTERVAL %d MICROSECOND", ahead.Microseconds())},
		{"unixepoch('subsec')", seconds},
	} {
		statement = strings.ReplaceAll(statement, clock.reading, "("+clock.reading+" + "+clock.offset+")")
	}
	return statement
}

type rewritingConnector struct {
	driver driver.Driver
	dsn    string
	clock  *Clock
}

func (r rewritingConnector) Driver() driver.Driver { return r.driver }

func (r rewritingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	full, ok := conn.(fullConn)
	if !ok {
		_ = conn.Close()
		return nil, fmt.Errorf("storeclock: a %T lacks some optional methods of a connection", conn)
	}
	return &rewritingConn{fullConn: full, clock: r.clock}, nil
}

func (r rewritingConnector) connect(ctx context.Context) (driver.Conn, error) {
	withContext, ok := r.driver.(driver.DriverContext)
	if !ok {
		return r.driver.Open(r.dsn)
	}
	connector, err := withContext.OpenConnector(r.dsn)
	if err != nil {
		return nil, err
	}
	return connector.Connect(ctx)
}

// fullConn has the optional methods that all three clients implement, so that the wrapper hides
// none of them.
type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

type rewritingConn struct {
	fullConn
	clock *Clock
}

// Unwrap lets the store find the client's connection.
func (c *rewritingConn) Unwrap() driver.Conn { return c.fullConn }

// CheckNamedValue lets the client convert arguments, if it does so without the wrapper.
func (c *rewritingConn) CheckNamedValue(arg *driver.NamedValue) error {
	if checker, ok := c.fullConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(arg)
	}
	return driver.ErrSkip
}

func (c *rewritingConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return c.fullConn.ExecContext(ctx, rewrite(text, c.clock.ahead()), args)
}

func (c *rewritingConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return c.fullConn.QueryContext(ctx, rewrite(text, c.clock.ahead()), args)
}

func (c *rewritingConn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	s := &rewritingStmt{conn: c, text: text}
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

type fullStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// rewritingStmt is a statement that is prepared again whenever the clock has moved.
type rewritingStmt struct {
	fullStmt
	conn  *rewritingConn
	text  string
	ahead time.Duration // the offset in fullStmt
}

func (s *rewritingStmt) followClock(ctx context.Context) error {
	ahead := s.conn.clock.ahead()
	if s.fullStmt != nil && ahead == s.ahead {
		return nil
	}

	prepared, err := s.conn.fullConn.PrepareContext(ctx, rewrite(s.text, ahead))
	if err != nil {
		return err
	}
	full, ok := prepared.(fullStmt)
	if !ok {
		_ = prepared.Close()
		return fmt.Errorf("storeclock: a %T takes no context", prepared)
	}

	outdated := s.fullStmt
	s.fullStmt = full
	s.ahead = ahead
	if outdated == nil {
		return nil
	}
	return outdated.Close()
}

func (s *rewritingStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s.fullStmt.ExecContext(ctx, args)
}

func (s *rewritingStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s.fullStmt.QueryContext(ctx, args)
}
