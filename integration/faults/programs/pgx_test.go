package programs

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// onPgx runs test with the URL of PostgreSQL, and with that of PgBouncer.
func onPgx(t *testing.T, test func(t *testing.T, url string)) {
	t.Helper()
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		test(t, testenv.Backend(t, testenv.Postgres))
	})
	t.Run("pgbouncer", func(t *testing.T) {
		t.Parallel()
		testenv.SkipUnlessAll(t, "it needs a pooler")
		test(t, testenv.Backend(t, testenv.PgBouncer)+"&default_query_exec_mode=exec")
	})
}

func TestProgramsOnPgx(t *testing.T) {
	t.Parallel()
	onPgx(t, func(t *testing.T, url string) {
		t.Helper()
		awaitTurn(t)
		openPgx(t, url).check(t)
	})
}

func TestHistoriesOnPgx(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "histories have no transactions, and the other statements are those of package idemsql")
	onPgx(t, func(t *testing.T, url string) {
		t.Helper()
		table := newPgxTable(t, newPgxPool(t, url))
		open := func(t testing.TB) driver.Driver {
			t.Helper()
			return newPgxStore(t.Context(), t, newPgxPool(t, url+"&pool_max_conns=16"), table)
		}
		peer := func(t testing.TB, _ driver.Driver) driver.Driver {
			t.Helper()
			return open(t)
		}
		histories.Check(t, conformance.Harness{Open: open, Peer: peer}, histories.Options{})
	})
}

// pgxDatabase is a [database] on a pool of pgx.
type pgxDatabase struct {
	store  *idempgx.Store
	pool   *pgxpool.Pool
	direct *pgxpool.Pool // the same database, with connections that do not break
	table  string        // the table of effects
}

func openPgx(t testing.TB, url string) *store {
	t.Helper()
	effects := &pgxDatabase{
		pool:   newPgxPool(t, breaking(t, url)+"&pool_max_conns="+strconv.Itoa(4*atOnce)),
		direct: newPgxPool(t, url),
		table:  testenv.UniqueName(),
	}
	effects.store = newPgxStore(t.Context(), t, effects.pool, newPgxTable(t, effects.direct))
	batched := newPgxStore(testenv.ForceBatches(t)(t).Context(), t, effects.pool, newPgxTable(t, effects.direct))

	execPgx(t, effects.direct, fmt.Sprintf("CREATE TABLE %s (program text, run text); CREATE INDEX ON %[1]s (program)", effects.table))
	t.Cleanup(func() { execPgx(t, effects.direct, "DROP TABLE "+effects.table) })
	s := &store{name: "postgres", db: effects}
	s.drivers[0], s.drivers[1] = effects.store, batched
	return s
}

func newPgxPool(t testing.TB, url string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), url)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func execPgx(t testing.TB, pool *pgxpool.Pool, text string) {
	t.Helper()
	testenv.Must(t, testenv.ErrorOf(pool.Exec(context.WithoutCancel(t.Context()), text)))
}

// newPgxTable creates a table for records, and returns its name.
func newPgxTable(t testing.TB, pool *pgxpool.Pool) string {
	t.Helper()
	table := testenv.UniqueName()
	s, err := idempgx.Open(t.Context(), pool, idemsql.WithTable(table))
	testenv.Must(t, err)
	testenv.Must(t, s.Close())
	t.Cleanup(func() { execPgx(t, pool, "DROP TABLE "+table+", "+table+"_version") })
	return table
}

func newPgxStore(ctx context.Context, t testing.TB, pool *pgxpool.Pool, table string) *idempgx.Store {
	t.Helper()
	s, err := idempgx.New(ctx, pool, idemsql.WithTable(table))
	for try := 1; err != nil && try < 10; try++ { // the connections may break at random
		s, err = idempgx.New(ctx, pool, idemsql.WithTable(table))
	}
	testenv.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (d *pgxDatabase) transact(ctx context.Context, body func(context.Context) bool) bool {
	tx, err := d.pool.Begin(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = tx.Rollback(ctx) }()
	return body(d.store.Join(ctx, tx)) && tx.Commit(ctx) == nil
}

func (d *pgxDatabase) enlist(ctx context.Context, body func(context.Context) error) error {
	return pgx.BeginFunc(ctx, d.pool, func(tx pgx.Tx) error {
		ctx, err := d.store.Enlist(ctx, tx)
		if err != nil {
			return err
		}
		return body(ctx)
	})
}

func (*pgxDatabase) inTransaction(ctx context.Context) bool {
	_, ok := idempgx.Tx(ctx)
	return ok
}

func (d *pgxDatabase) write(ctx context.Context, program, run string) error {
	tx, _ := idempgx.Tx(ctx)
	return testenv.ErrorOf(tx.Exec(ctx, "INSERT INTO "+d.table+" (program, run) VALUES ($1, $2)", program, run))
}

func (*pgxDatabase) spoil(ctx context.Context, _ string) {
	tx, _ := idempgx.Tx(ctx)
	_, _ = tx.Exec(ctx, "SELECT 1 / 0")
}

func (d *pgxDatabase) committed(ctx context.Context, program string) ([]string, error) {
	rows, err := d.direct.Query(ctx, "SELECT run FROM "+d.table+" WHERE program = $1", program)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
