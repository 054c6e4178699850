package production

import (
	"context"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/exaring/otelpgx"
	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"
	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redis/go-redis/v9"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/idem-go/idem/internal/testenv"
)

// Traces records every span, and exports none.
var Traces = sdktrace.NewTracerProvider()

// PgxPool returns a pool with the tracer of otelpgx.
func PgxPool(tb testing.TB, dsn string) *pgxpool.Pool {
	tb.Helper()
	config, err := pgxpool.ParseConfig(dsn)
	testenv.Must(tb, err)
	config.ConnConfig.Tracer = otelpgx.NewTracer(otelpgx.WithTracerProvider(Traces))
	pool, err := pgxpool.NewWithConfig(tb.Context(), config)
	testenv.Must(tb, err)
	tb.Cleanup(pool.Close)
	return pool
}

// Open returns a pool of the login that otelsql traces. dsn is d.DSN, perhaps with another host or
// more parameters.
func (d *Database) Open(tb testing.TB, dsn string, size int) *sqlx.DB {
	tb.Helper()
	name, connector := d.connector(tb, dsn)
	db := otelsql.OpenDB(connector, otelsql.WithTracerProvider(Traces))
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	tb.Cleanup(func() { _ = db.Close() })
	return sqlx.NewDb(db, name)
}

func (d *Database) connector(tb testing.TB, dsn string) (driverName string, _ driver.Connector) {
	tb.Helper()
	if d.postgres {
		connector, err := pq.NewConnector(dsn)
		testenv.Must(tb, err)
		return "postgres", connector
	}
	connector, err := mysql.MySQLDriver{}.OpenConnector(dsn)
	testenv.Must(tb, err)
	return "mysql", withRole{connector, d.name}
}

// withRole takes a role on MariaDB, and then the database of the same name.
type withRole struct {
	driver.Connector

	name string
}

func (r withRole) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	execer, ok := conn.(driver.ExecerContext)
	if !ok {
		return nil, errors.Join(errors.ErrUnsupported, conn.Close())
	}
	for _, statement := range []string{"SET ROLE ", "USE "} {
		if _, err := execer.ExecContext(ctx, statement+r.name, nil); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return conn, nil
}

// Redis returns a client with the hooks of redisotel.
func Redis(tb testing.TB, options *redis.Options) *redis.Client {
	tb.Helper()
	options.ContextTimeoutEnabled = true
	client := redis.NewClient(options)
	tb.Cleanup(func() { _ = client.Close() })
	testenv.Must(tb, redisotel.InstrumentTracing(client, redisotel.WithTracerProvider(Traces)))
	return client
}
