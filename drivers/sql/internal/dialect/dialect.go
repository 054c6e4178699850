package dialect

import (
	"context"
	"crypto/sha256"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/failure"
)

// Dialect contains everything that differs between the databases. Its SQL contains {names} and :parameters, which
// [Dialect.Compile] replaces. In the SQL, the state 1 is claimed, 3 is uncertain and 5 is released; see [driver.State].
type Dialect struct {
	Name, Title string

	VersionQuery string                             // returns the version of the server
	Recognises   func(version string) (bool, error) // returns an error for a server that only imitates this database
	MinVersion   [2]int                             // the oldest version that is supported
	HowToUpgrade string                             // the advice for an older version; only for an embedded database

	WhyNoExactlyOnce string // for error messages; empty: the database supports ExactlyOnce

	Now               string        // the time, in µs since 1970
	Started           string        // the time at which the statement began
	Unit              time.Duration // the resolution of the clock
	NumericColumns    string        // a record's numeric columns and {time}, as one string; see [row.Record.Numbers]
	PlaceholderPrefix string        // what a numbered placeholder begins with; empty: placeholders are question marks

	Templates            [stmt.Total]string
	ClaimReturnsRecord   bool // stmt.Claim also returns the record that exists
	TxClaimReturnsRecord bool // stmt.ClaimInTx also returns the record that exists
	ReturnsViaInsertID   bool // a write returns its numeric result as the last insert ID, not as a row

	// PlainReadTakesSnapshot is true if a transaction's first read without a lock decides what its later reads see, while its writes
	// and locking reads don't. See snapshot.go in package idemsql.
	PlainReadTakesSnapshot bool

	SingleWriter       bool
	LockOf             func(table string, k driver.Key) any // the value of :lock; see [LockSum]
	LockEndsWithTx     bool                                 // the end of the transaction releases the lock; otherwise the Guard does
	NewGuard           func() Guard                         // nil: the database never ends a transaction by itself
	WroteAfterRollback WroteAfterRollbackFunc               // set if NewGuard is set

	// Batches returns the functions that run the claims or the completions of concurrent calls as one batch. It is nil if SingleWriter
	// is set; concurrent calls then share a transaction instead.
	Batches      func(d *Dialect, table string) (claims, completions Batch)
	BatchSetting *sqlconn.Setting // what the connection of a batch needs; may be nil

	Server     sqlconn.Server // nil: the database runs in this process
	SearchPath *SearchPath    // nil: the name of a table has the same meaning in all transactions
	Native     *Native        // nil: every client goes through database/sql

	MaxOutcome int // in bytes
	// ReadSettings reads the settings that every call depends on, when a store is created. It may be nil.
	ReadSettings func(ctx context.Context, db *sql.DB, unprepared bool) (Settings, error)
	// Verify checks the settings of the server. Package idemsql itself checks the schema, the pool and the privileges.
	Verify func(context.Context, *Verification) error
	// VerifyWrites replaces the trial writes and the checks of the pool that package idemsql would run. It may be nil.
	VerifyWrites func(context.Context, *Verification) error

	KindOf func(error) failure.Kind
	// Explain replaces an error of connecting or verifying by advice, or returns it unchanged. It may be nil.
	Explain func(error) error

	Schema Schema
}

// Settings are what a server has answered to [Dialect.ReadSettings].
type Settings struct {
	MaxOutcome  int              // in bytes
	ClusterSync *sqlconn.Setting // nil unless the server is a node of a cluster with several primaries
}

// SearchPath has the queries of a database in which a transaction chooses the schemas in which names are looked up.
type SearchPath struct {
	DefaultSchemaQuery string // returns the schema of the table, and the path
	FindSchemaQuery    string // returns the first schema that has the table, of those in the path that is its argument
}

// Native describes a database for which there are clients besides database/sql.
type Native struct {
	ClaimLostState string // the SQLSTATE of a stmt.CompleteOrFail that has changed no record
}

// Micros returns a duration in µs, rounded up to the unit of the clock.
func (d *Dialect) Micros(t time.Duration) int64 { return row.Micros(t, d.Unit) }

// Explained returns the result of Explain, or err if Explain is nil.
func (d *Dialect) Explained(err error) error {
	if d.Explain == nil {
		return err
	}
	return d.Explain(err)
}

// LockSum returns the hash from which a dialect derives the lock of a key. Earlier versions take the same locks.
func LockSum(table string, k driver.Key) [sha256.Size]byte {
	return sha256.Sum256([]byte("idem\x00" + table + "\x00" + k.String()))
}

// IsConnLost reports whether err means that an open connection broke. It returns false if the server cannot be reached at
// all, because another try would fail too.
func (d *Dialect) IsConnLost(err error) bool {
	if d.KindOf(err) == failure.Lost {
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
