package dialect

import (
	"database/sql"
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
)

// Verification is what [Dialect.Verify] looks at, and what it has found.
type Verification struct {
	Dialect *Dialect
	Table   string

	Conn  *sql.Conn          // the connection on which to read the settings
	DB    *sql.DB            // the pool of Conn
	Stats func() sql.DBStats // of the pool that calls use

	Guarantees        driver.Guarantees
	Pgx               bool // the Go driver is pgx
	Unprepared        bool
	AcceptsLostWrites bool

	Warnings []string
}

// Warnf adds a warning, which says what can happen and what to do.
func (v *Verification) Warnf(format string, a ...any) {
	v.Warnings = append(v.Warnings, fmt.Sprintf(format, a...))
}

// Refusef returns the error for a setting that can lose acknowledged writes. If the user has accepted that risk, it adds
// a warning instead, and returns nil.
func (v *Verification) Refusef(format string, a ...any) error {
	if v.AcceptsLostWrites {
		v.Warnf(format, a...)
		return nil
	}
	return Unfit(format+`, or accept the risk with WithAcceptedRisk(RiskLostWrites) or "acceptLostWrites: true"`, a...)
}

// Unfit returns an error that wraps [driver.ErrUnfit]. Use [Verification.Refusef] for a risk that a user may accept.
func Unfit(format string, a ...any) error {
	return errs.Wrapf(driver.ErrUnfit, "%s", fmt.Sprintf(format, a...))
}

// AsynchronousReplica begins the warning of a replica that can lack acknowledged writes.
const AsynchronousReplica = "the server has an asynchronous replica, so a failover can lose recent claims and outcomes and make functions run twice; "
