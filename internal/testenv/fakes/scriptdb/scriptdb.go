// Package scriptdb is a SQL database whose replies come from a script, so that tests can try
// settings and failures that a shared server can't have.
package scriptdb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Script maps part of a statement's text to its reply. If several parts match, the longest wins.
type Script map[string]Reply

// With returns a copy of s in which changes replace or add replies.
func (s Script) With(changes Script) Script {
	changed := maps.Clone(s)
	maps.Copy(changed, changes)
	return changed
}

// Reply is what the database returns for a statement.
type Reply struct {
	Columns []string // may be nil if the reader ignores the names
	Rows    [][]driver.Value
	Err     error // returned instead of the rows
	RowsErr error // returned after the rows

	// CloseErr is returned when the rows are closed. It's how a reader that stops after the first
	// row learns that the rest of the reply was lost.
	CloseErr error

	Result driver.Result // for a statement without rows; by default, it changed none

	// Next, if set, replaces this reply once it was used.
	Next *Reply
}

// Row returns a reply with one row.
func Row(values ...driver.Value) Reply { return Reply{Rows: [][]driver.Value{values}} }

// Rows returns a reply with any number of rows.
func Rows(rows ...[]driver.Value) Reply { return Reply{Rows: rows} }

// FailingOnClose returns a copy of r whose rows can be read, but return err when they're closed.
func (r Reply) FailingOnClose(err error) Reply {
	r.CloseErr = err
	return r
}

// DB is a pool of connections to a scripted database.
type DB struct {
	*sql.DB

	// Set these before using the pool. Each may be nil.
	Client    driver.Driver               // what the pool reports as its Go driver
	OnConnect func(context.Context) error // runs before a connection is opened
	OnPrepare func(text string) error     // runs before a statement is prepared, as each one is

	tb testing.TB

	mu       sync.Mutex
	script   Script
	sent     []string
	unclosed int // statements and rows
}

// Open returns a pool that lasts until the test ends. The test fails if the script lacks a reply,
// or if a connection, statement, or result is left open. Besides statements, the script receives
// "BEGIN", "COMMIT", and "ROLLBACK".
func Open(tb testing.TB, script Script) *DB {
	tb.Helper()
	db := &DB{tb: tb, script: maps.Clone(script)}
	db.DB = sql.OpenDB(conn{db})
	tb.Cleanup(func() {
		inUse := db.Stats().InUse
		db.mu.Lock()
		if inUse != 0 || db.unclosed != 0 {
			tb.Errorf("%d connections and %d statements or results were not closed", inUse, db.unclosed)
		}
		db.mu.Unlock()
		_ = db.Close()
	})
	return db
}

// Borrow returns a connection that lasts until the test ends.
func (db *DB) Borrow() *sql.Conn {
	db.tb.Helper()
	c, err := db.Conn(db.tb.Context())
	if err != nil {
		db.tb.Fatal(err)
	}
	db.tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Received reports whether any statement so far contained text.
func (db *DB) Received(text string) bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return slices.ContainsFunc(db.sent, func(statement string) bool { return strings.Contains(statement, text) })
}

// Unclosed returns the number of open statements and results. Unlike the check at the end of the
// test, it includes results that database/sql closes once the test's context is canceled.
func (db *DB) Unclosed() int {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.unclosed
}

func (db *DB) replyTo(statement string) Reply {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.sent = append(db.sent, statement)

	var match string
	for part := range db.script {
		if len(part) > len(match) && strings.Contains(statement, part) {
			match = part
		}
	}
	reply, found := db.script[match]
	if !found {
		db.tb.Errorf("the script has no reply to %s", statement)
		return Reply{Err: errors.ErrUnsupported}
	}
	if reply.Next != nil {
		db.script[match] = *reply.Next
	}
	return reply
}

func (db *DB) countUnclosed(change int) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.unclosed += change
}

// conn is the connector, each of its connections, and their transactions.
type conn struct{ db *DB }

func (c conn) Connect(ctx context.Context) (driver.Conn, error) {
	if c.db.OnConnect != nil {
		if err := c.db.OnConnect(ctx); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c conn) Driver() driver.Driver     { return c.db.Client }
func (conn) Close() error                { return nil }
func (c conn) Begin() (driver.Tx, error) { return c, c.db.replyTo("BEGIN").Err }
func (c conn) Commit() error             { return c.db.replyTo("COMMIT").Err }
func (c conn) Rollback() error           { return c.db.replyTo("ROLLBACK").Err }

func (c conn) Prepare(text string) (driver.Stmt, error) {
	if c.db.OnPrepare != nil {
		if err := c.db.OnPrepare(text); err != nil {
			return nil, err
		}
	}
	c.db.countUnclosed(1)
	return statement{c.db, text}, nil
}

type statement struct {
	db   *DB
	text string
}

func (statement) NumInput() int { return -1 }

func (s statement) Close() error {
	s.db.countUnclosed(-1)
	return nil
}

func (s statement) Exec([]driver.Value) (driver.Result, error) {
	reply := s.db.replyTo(s.text)
	if reply.Result != nil {
		return reply.Result, reply.Err
	}
	return driver.RowsAffected(0), reply.Err
}

func (s statement) Query([]driver.Value) (driver.Rows, error) {
	reply := s.db.replyTo(s.text)
	if reply.Err != nil {
		return nil, reply.Err
	}
	if reply.Columns == nil && len(reply.Rows) > 0 {
		reply.Columns = make([]string, len(reply.Rows[0]))
	}
	s.db.countUnclosed(1)
	return &rows{s.db, reply}, nil
}

type rows struct {
	db   *DB
	left Reply
}

func (r *rows) Columns() []string { return r.left.Columns }

func (r *rows) Close() error {
	r.db.countUnclosed(-1)
	return r.left.CloseErr
}

func (r *rows) Next(row []driver.Value) error {
	switch {
	case len(r.left.Rows) > 0:
		copy(row, r.left.Rows[0])
		r.left.Rows = r.left.Rows[1:]
		return nil
	case r.left.RowsErr != nil:
		return r.left.RowsErr
	}
	return io.EOF
}
