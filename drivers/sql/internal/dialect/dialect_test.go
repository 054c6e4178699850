package dialect_test

import (
	"errors"
	"io"
	"net"
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/failure"
)

// pgxError has the method that pgx's errors have.
type pgxError struct {
	message     string
	safeToRetry bool
}

func (e pgxError) Error() string     { return e.message }
func (e pgxError) SafeToRetry() bool { return e.safeToRetry }

// stateError is an error from PostgreSQL.
type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

func TestConnectionCountsAsLostOnlyIfItWasOpenAndBroke(t *testing.T) {
	t.Parallel()
	d := dialect.Dialect{KindOf: failure.Postgres}
	timeout := errors.New("timeout")
	for err, want := range map[error]bool{
		stateError("57P01"):                     true, // the session was terminated
		io.ErrUnexpectedEOF:                     true,
		&net.OpError{Op: "read", Err: timeout}:  true,
		&net.OpError{Op: "dial", Err: timeout}:  false,
		pgxError{"write failed", true}:          true,
		pgxError{"receive: conn closed", false}: true,
		pgxError{"conn busy", false}:            false,
		timeout:                                 false,
	} {
		if got := d.IsConnLost(err); got != want {
			t.Errorf("%v: got %t, want %t", err, got, want)
		}
	}
}
