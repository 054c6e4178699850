package idemsql

import (
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/sockets"
)

// The defaults of [WithTable] and [WithSweep].
const (
	DefaultTable = "idem_records"
	DefaultSweep = 64
)

// Option configures a [Store].
type Option interface{ apply(c *config) error }

type config struct {
	table         string
	readFirst     bool
	sweepEvery    int
	unbatched     bool
	passiveHooks  bool
	unprepared    bool
	acceptedRisks map[Risk]bool
	txOptions     *sql.TxOptions
	secondDB      *sqlx.DB
	nativePool    NativePool
	dialer        *sqlconn.Dialer // set by package stores

	// isPgx is true if the Go driver is pgx. It prepares and caches statements itself. It may also borrow its connections
	// from a pgxpool, whose limit database/sql does not know.
	isPgx bool
}

// dialerOption is the option with which package stores passes its dialer. The connector is nil if the client dials its own sockets.
type dialerOption interface {
	Dialer() (sqldriver.Connector, sockets.Watched)
}

type optionFunc func(c *config) error

func (f optionFunc) apply(c *config) error { return f(c) }

func configure(opts []Option) (config, error) {
	c := config{table: DefaultTable, sweepEvery: DefaultSweep, acceptedRisks: map[Risk]bool{}}
	for _, o := range opts {
		if o == nil {
			return c, errors.New("idemsql: an option must not be nil")
		}
		if err := o.apply(&c); err != nil {
			return c, fmt.Errorf("idemsql: %w", err)
		}
		if d, ok := o.(dialerOption); ok {
			if connector, watched := d.Dialer(); connector != nil {
				c.dialer = &sqlconn.Dialer{Watched: watched, Connector: connector}
			}
		}
	}
	return c, nil
}

// PostgreSQL has the lowest limit for the length of a name, 63 bytes. The longest name derived from the table name is
// NAME_version_pkey, which PostgreSQL gives to an index.
var tableNamePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,47}$`)

// WithTable sets the name of the table. It can have up to 48 ASCII letters, digits and underscores, and must not begin
// with a digit or with "sqlite_". The name is also the prefix of the names of the index and the schema version table.
// Default: [DefaultTable].
func WithTable(name string) Option {
	return optionFunc(func(c *config) error {
		if !tableNamePattern.MatchString(name) || strings.HasPrefix(strings.ToLower(name), "sqlite_") {
			return fmt.Errorf("WithTable(%q): use up to 48 letters, digits and underscores, and do not begin with a digit or with sqlite_", name)
		}
		c.table = name
		return nil
	})
}

// WithReadFirst makes a call read the record of its key before it claims the key. Use it for operations that get mostly
// duplicates: it saves requests for each duplicate, and costs one more request for each new key. On MySQL it has an
// effect on all operations, on PostgreSQL and MariaDB only on ExactlyOnce operations. On SQLite it has none, because
// the store always reads first. docs/reference/performance.md has the numbers.
//
// Default: a call reads first only in a series of replays, as in a retry storm or when a consumer is rewound. The series
// begins after eight replays in a row, and each further replay costs only that read. The first call that finds no stored
// outcome ends it, and takes one more round trip. ExactlyOnce calls and other calls form separate series.
//
// # Rare cases
//
// A series saves nothing where the read could return another answer than a claim, or would slow down new keys:
//
//   - On a read-only server, in a cluster with several primaries, and under READ UNCOMMITTED on MySQL and MariaDB.
//   - For AtLeastOnce and AtMostOnce, while all connections of the pool are in use, because a new key would wait for a
//     connection twice; and while claims are batched.
//   - For ExactlyOnce, if a read before BEGIN might see other rows than the transaction: a hook of the pool reads the
//     context and the store lacks [WithPassiveHooks], a hook sets search_path at BEGIN, or the table has row-level
//     security.
func WithReadFirst() Option {
	return optionFunc(func(c *config) error {
		c.readFirst = true
		return nil
	})
}

// WithSweep makes the store delete some expired records after one in n granted claims, chosen at random. So the table
// does not grow for ever, even if nobody calls [Store.Purge]. A failed deletion does not fail the claim. After a deletion that
// has taken more than a second, sweeps pause for a minute. If n is 0, the store does not sweep. Default: [DefaultSweep].
//
// A sweep deletes up to 2n records. It never deletes the record of a running function, and each record stays for at
// least 10 minutes, however short its retention is. On a server, a record that is locked is left to a later sweep, and
// sweeps use at most half of the pool. They also pause if deleting steps and erasing results has taken more than five
// seconds.
//
// A sweep also erases the expired results of records with a tombstone. So that it can find them, each such result has a
// second row until it is erased. That costs one more statement, and these results are not stored in batches.
//
// While an old transaction is open, such as that of a backup, a server keeps deleted rows in its indexes. A sweep skips
// them by beginning where the last one ended. One sweep in 64, at least one each minute, and the first of a process read
// them all. So does every sweep if hooks of the pool read contexts, because each may be in the table of another tenant;
// see [WithPassiveHooks].
func WithSweep(n int) Option {
	return optionFunc(func(c *config) error {
		if n < 0 {
			return fmt.Errorf("WithSweep(%d): use 0 or more", n)
		}
		c.sweepEvery = n
		return nil
	})
}

// WithoutPreparedStatements makes the store send the text of each statement, instead of preparing it. Use it with
// connection poolers in transaction mode, such as PgBouncer. Default: each statement is prepared once on each
// connection.
func WithoutPreparedStatements() Option {
	return optionFunc(func(c *config) error {
		c.unprepared = true
		return nil
	})
}

// WithoutBatches makes each call send its own statements. By default, concurrent calls share statements, unless hooks of
// the pool read values from their contexts; see [WithPassiveHooks].
//
// The store begins to batch when more than 32 calls claim keys at the same time, or more than 32 store outcomes; on SQLite,
// more than one. The calls of a batch share their round trips and commits. The store keeps batching for a second
// afterwards. If a batch fails, each of its calls sends its own statements.
//
// Transactions, the results of steps, writes above 4 KiB and replays above 64 KiB are not batched. In a cluster with
// several primaries, nothing is batched unless the session's own wsrep_sync_wait or group_replication_consistency already
// makes the node catch up before each statement.
//
// # Rare cases
//
// If the row of one call is locked, that delays the other calls of its batch by about 50 ms on PostgreSQL, and by a few
// round trips on MySQL and MariaDB. On MySQL, the delay is up to 2 s if the lock is on a gap of an index, or on a row that
// was inserted between the batch's read and its write.
func WithoutBatches() Option {
	return optionFunc(func(c *config) error {
		c.unbatched = true
		return nil
	})
}

// WithPassiveHooks promises that no hook of the pool or its Go driver chooses a schema, a database or a role by a value of the
// context, as those for tracing do not. Concurrent calls then share statements and answers. A hook sees a shared statement with
// a context that has no values. Default: they share nothing once a hook has read a value.
//
// The store logs once when a hook has turned sharing off.
func WithPassiveHooks() Option {
	return optionFunc(func(c *config) error {
		c.passiveHooks = true
		return nil
	})
}

// WithTxOptions sets the isolation level of the transactions of ExactlyOnce operations. Default: the isolation level of
// the database.
func WithTxOptions(o sql.TxOptions) Option {
	return optionFunc(func(c *config) error {
		if o.ReadOnly {
			return errors.New("WithTxOptions: a read-only transaction cannot store a record: leave ReadOnly out")
		}
		c.txOptions = &o
		return nil
	})
}

// WithSecondPool sets a second pool. The store uses it to renew leases, and for AtLeastOnce and AtMostOnce calls inside
// an ExactlyOnce function. Both need a connection even when running functions have exhausted the first pool.
//
// The second pool must be open on the same database, with the same Go driver. Two connections are enough. Default: the
// store uses the first pool for everything, and a call inside a transaction fails if it gets no connection within 10 s.
func WithSecondPool[T DB](db T) Option {
	return optionFunc(func(c *config) error {
		if c.secondDB = toSqlxDB(db); c.secondDB == nil || c.secondDB.DB == nil {
			return errors.New("WithSecondPool: the pool must not be nil")
		}
		return nil
	})
}

// Risk identifies a way in which the database can lose records. [Store.Verify] reports it as an error if it endangers
// the guarantee, unless it is accepted with [WithAcceptedRisk].
type Risk uint8

// RiskLostWrites means that the database may lose writes that it has acknowledged: after a power failure, or at the end
// of the process if the database is in memory. Then the function of an AtMostOnce operation may run again.
const RiskLostWrites Risk = 1

// WithAcceptedRisk makes [Store.Verify] return a warning instead of an error for the risk r. Default: no risk is
// accepted.
func WithAcceptedRisk(r Risk) Option {
	return optionFunc(func(c *config) error {
		if r != RiskLostWrites {
			return fmt.Errorf("WithAcceptedRisk(%d): use RiskLostWrites", r)
		}
		c.acceptedRisks[r] = true
		return nil
	})
}
