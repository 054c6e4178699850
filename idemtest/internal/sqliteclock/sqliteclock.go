// Package sqliteclock makes the SQLite store's statements read Go's clock.
//
// Replacing SQLite's own function would take a driver's API, and every user of idemtest would then download that
// driver. This package writes the time into each statement instead.
package sqliteclock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"time"
)

// reading is how the store's statements read the clock.
const reading = "unixepoch('subsec')"

func withCurrentTime(query string) string {
	if !strings.Contains(query, reading) {
		return query
	}
	return strings.ReplaceAll(query, reading, fmt.Sprintf("%.3f", float64(time.Now().UnixMilli())/1000))
}

// Open is like [sql.Open], but also checks that the database is SQLite, and can be opened.
func Open(ctx context.Context, driverName, dsn string) (*sql.DB, error) {
	plain, err := sql.Open(driverName, dsn) // the only way to find a driver by its name
	if err != nil {
		return nil, err
	}
	defer plain.Close()

	db := sql.OpenDB(connector{driver: plain.Driver(), dsn: dsn})
	if _, err := db.ExecContext(ctx, "SELECT sqlite_version()"); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

type connector struct {
	driver driver.Driver
	dsn    string
}

func (c connector) Driver() driver.Driver { return c.driver }

func (c connector) Connect(context.Context) (driver.Conn, error) {
	opened, err := c.driver.Open(c.dsn)
	if err != nil {
		return nil, err
	}
	inner, ok := opened.(contextConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("a %T takes no context; use another SQLite driver", opened), opened.Close())
	}
	return conn{inner}, nil
}

// contextConn lacks QueryContext, so database/sql prepares each query.
type contextConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
}

type conn struct{ contextConn }

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.contextConn.ExecContext(ctx, withCurrentTime(query), args)
}

func (c conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if !strings.Contains(query, reading) {
		return c.contextConn.PrepareContext(ctx, query)
	}
	s := &stmt{conn: c.contextConn, query: query}
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

type contextStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// stmt is a statement that's prepared again whenever the clock has moved.
type stmt struct {
	contextStmt
	conn     contextConn
	query    string
	prepared string // the query with the time that contextStmt has
}

func (s *stmt) followClock(ctx context.Context) error {
	current := withCurrentTime(s.query)
	if current == s.prepared {
		return nil
	}
	prepared, err := s.conn.PrepareContext(ctx, current)
	if err != nil {
		return err
	}
	fresh, ok := prepared.(contextStmt)
	if !ok {
		return errors.Join(fmt.Errorf("a %T takes no context; use another SQLite driver", prepared), prepared.Close())
	}

	outdated := s.contextStmt
	s.contextStmt = fresh
	s.prepared = current
	if outdated == nil {
		return nil
	}
	return outdated.Close()
}

func (s *stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s.contextStmt.ExecContext(ctx, args)
}

func (s *stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.followClock(ctx); err != nil {
		return nil, err
	}
	return s.contextStmt.QueryContext(ctx, args)
}
