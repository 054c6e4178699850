package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"syscall"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/failure"
)

func (s *Store) is(err error, k failure.Kind) bool { return s.dialect.kindOf(err) == k }

// missingSchema matches the errors of all dialects for a table or a column that does not exist.
var missingSchema = regexp.MustCompile(`no such (table|column)|has no column|Unknown column|(relation|column|Table) .* does(n't| not) exist`)

// failed adds the name of the failed call to err. If package driver has an error for this kind of failure, the result
// wraps it too.
func (s *Store) failed(what string, err error) error {
	switch s.dialect.kindOf(err) {
	case failure.Full:
		err = fmt.Errorf("%w: %w", driver.ErrBusy, err)
	case failure.TooLarge:
		err = fmt.Errorf("%w: %w", driver.ErrTooLarge, err)
	default:
		if failure.ReadOnly(err) {
			err = fmt.Errorf("%w (if the server is a standby or a replica, connect to the primary)", err)
		}
		if what != "migrate" && missingSchema.MatchString(err.Error()) {
			err = fmt.Errorf("%w (if the table is missing or old, call Migrate or run idem migrate)", err)
		}
	}
	return fmt.Errorf("idemsql: %s: %w", what, err)
}

// lost reports whether err means that an open connection broke. It returns false if the server cannot be reached at
// all, because another try would fail too.
func (s *Store) lost(err error) bool { return s.dialect.lost(err) }

func (d *dialect) lost(err error) bool {
	if d.kindOf(err) == failure.Lost {
		return true
	}
	for _, target := range []error{
		sqlconn.ErrSilent, sqldriver.ErrBadConn, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.EPIPE, syscall.ECONNRESET,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	// pgx marks an error as SafeToRetry if the connection broke before the statement was sent.
	if safe, ok := errs.As[interface {
		error
		SafeToRetry() bool
	}](err); ok && safe.SafeToRetry() {
		return true
	}
	op, ok := errs.As[*net.OpError](err)
	return ok && op.Op != "dial"
}
