package classification_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// killed runs a statement on c, tells the server to end the session of c, and returns the error of
// the statement.
func killed(t testing.TB, db *sql.DB, c *sql.Conn, id, kill, statement string) error {
	t.Helper()
	n := number(t, c, id)
	done := make(chan error, 1)
	go func() { done <- fails(t, c, statement) }()
	for {
		var args []any
		q := kill
		if q == "KILL" {
			q = fmt.Sprint("KILL ", n)
		} else {
			args = []any{n}
		}
		_, _ = db.ExecContext(t.Context(), q, args...)
		select {
		case err := <-done:
			return err
		case <-time.After(50 * time.Millisecond): // the statement is still running: try again
		}
	}
}

// number returns the only value of a query's only row.
func number(t testing.TB, db interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}, query string, args ...any,
) (n int64) {
	t.Helper()
	testenv.Must(t, db.QueryRowContext(t.Context(), query, args...).Scan(&n))
	return n
}

// whileAsking calls a function again and again while a statement is running, and returns the error
// of the statement.
func whileAsking(t testing.TB, db *sql.DB, do func(), statement string) error {
	t.Helper()
	c := conn(t, db)
	return meanwhile(do, func() error { return fails(t, c, statement) })
}

// meanwhile calls a function again and again while a call is running, and returns the error of the
// call.
func meanwhile(do func(), call func() error) error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(50 * time.Millisecond):
			do()
		}
	}
}
