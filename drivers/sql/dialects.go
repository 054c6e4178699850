package idemsql

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/sqlite"
	"github.com/idem-go/idem/internal/failure"
)

// Dialect identifies a database system, for functions such as [Steps] that have no connection to
// detect it from.
type Dialect uint8

// The supported database systems.
const (
	SQLite     Dialect = 1
	PostgreSQL Dialect = 2
	MySQL      Dialect = 3
	MariaDB    Dialect = 4
)

// dialects lists the supported databases in the order that [queryDialect] tries them. MySQL's
// version string doesn't name it, so it must come after PostgreSQL and MariaDB, which accept the
// same version query. If several entries share a name, the first one supplies the schema.
var dialects = []struct {
	name Dialect
	spec *dialect.Dialect
}{
	{PostgreSQL, &postgres.Dialect},
	{MariaDB, &mysql.MariaDB},
	{MySQL, &mysql.Dialect},
	{MySQL, &mysql.Vitess},
	{SQLite, &sqlite.Dialect},
}

// String returns the name of the database.
func (d Dialect) String() string {
	if s := d.definition(); s != nil {
		return s.Title
	}
	return "Dialect(" + strconv.Itoa(int(d)) + ")"
}

// definition returns nil for an unknown dialect.
func (d Dialect) definition() *dialect.Dialect {
	for _, known := range dialects {
		if known.name == d {
			return known.spec
		}
	}
	return nil
}

// detectDialect identifies the server that db is connected to, and fails if it's unsupported.
func detectDialect(ctx context.Context, db *sqlx.DB) (*dialect.Dialect, error) {
	// Retry while SQLite is busy, because connecting fails immediately if another process is
	// switching a new file to its write-ahead log.
	for budget := newRetryBudget(); ; {
		d, err := queryDialect(ctx, db)
		if err == nil || sqlite.Dialect.KindOf(err) != failure.Refused {
			return d, postgres.Dialect.Explained(err)
		}
		if err := budget.backOffWhileBusy(ctx, err); err != nil {
			return nil, err
		}
	}
}

// queryDialect tries each dialect's version query until the server accepts one. If they all fail,
// it returns the first error.
func queryDialect(ctx context.Context, db *sqlx.DB) (*dialect.Dialect, error) {
	var asked []string
	var first error
	for _, known := range dialects {
		query := known.spec.VersionQuery
		if slices.Contains(asked, query) {
			continue
		}
		asked = append(asked, query)

		var version string
		err := db.QueryRowContext(ctx, query).Scan(&version)
		if err == nil {
			return dialectForVersion(query, version)
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

func dialectForVersion(query, version string) (*dialect.Dialect, error) {
	for _, known := range dialects {
		if known.spec.VersionQuery != query {
			continue
		}
		recognised, err := known.spec.Recognises(version)
		if err != nil {
			return nil, err
		}
		if recognised {
			return known.spec, known.spec.CheckVersion(version)
		}
	}
	return nil, dialect.Unfit("unrecognized server version %q; %s", version, dialect.UseASupportedServer)
}
