// Package company is the former name of package production.
//
// Deprecated: Use [github.com/idem-go/idem/integration/production].
package company

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/integration/production"
)

// Traces is [production.Traces].
var Traces = production.Traces

// Database is [production.Database].
type Database = production.Database

// Postgres calls [production.Postgres].
func Postgres(tb testing.TB) *Database {
	tb.Helper()
	return production.Postgres(tb)
}

// MariaDB calls [production.MariaDB].
func MariaDB(tb testing.TB) *Database {
	tb.Helper()
	return production.MariaDB(tb)
}

// PgxPool calls [production.PgxPool].
func PgxPool(tb testing.TB, dsn string) *pgxpool.Pool {
	tb.Helper()
	return production.PgxPool(tb, dsn)
}

// Redis calls [production.Redis].
func Redis(tb testing.TB, options *redis.Options) *redis.Client {
	tb.Helper()
	return production.Redis(tb, options)
}
