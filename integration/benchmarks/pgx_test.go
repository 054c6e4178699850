package benchmarks_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/production"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkPgx measures ExactlyOnce on package idempgx. Each sub-benchmark names what it is
// compared with. See compareTurns for the metrics.
func BenchmarkPgx(b *testing.B) {
	for _, network := range networks {
		b.Run(network.name, func(b *testing.B) {
			db := openPgx(b, delayed(b, testenv.Backend(b, testenv.Postgres), network.delay))
			once := db.operation(b)
			for i := range int64(pgxReplayed) {
				testenv.Must(b, db.replay(once)(b.Context(), i))
			}

			for _, callers := range network.callers {
				compare := func(name string, ours, theirs work) {
					b.Run(fmt.Sprintf("%s/%d", name, callers), func(b *testing.B) {
						compareTurns(b, callers, db.numbered(ours), db.numbered(theirs))
					})
				}
				compare("first-to-unprotected", db.first(once), db.unprotected)
				compare("first-to-pipelines", db.first(once), db.pipelines)
				compare("replay-to-select", db.replay(once), db.selectOutcome)
				compare("mixed-to-pipelines", mixed(db.first(once), db.replay(once)), mixed(db.pipelines, db.selectOutcome))
			}
		})
	}
}

// BenchmarkTraced measures idempgx on a pool with the tracer of otelpgx, beside hand-written
// statements on the same pool. See compareTurns for the metrics.
func BenchmarkTraced(b *testing.B) {
	for _, hooks := range []struct {
		name string
		opts []idemsql.Option
	}{{"default", nil}, {"passive", []idemsql.Option{idemsql.WithPassiveHooks()}}} {
		b.Run(hooks.name, func(b *testing.B) {
			dsn := testenv.Backend(b, testenv.Postgres)
			db := openPgx(b, dsn)
			db.pool = production.PgxPool(b, dsn+"&pool_max_conns="+strconv.Itoa(connections))
			store := openPgxStore(b, db.pool, append(hooks.opts, idemsql.WithTable(db.table))...)
			db.lease = stores.Operation(b, "payments", store, idem.AtLeastOnce)
			once := stores.Operation(b, "payments", store, idem.ExactlyOnce)

			compare := func(name string, ours, theirs work) {
				compareCallers(b, name, traced(db.numbered(ours)), traced(db.numbered(theirs)))
			}
			compare("first", db.idem("first"), db.insertAndUpdate)
			compare("exactly-once", db.first(once), db.pipelines)
			compare("exactly-once-replay", db.replay(once), db.selectOutcome)
		})
	}
}

// traced runs each call in a span, without which otelpgx records nothing.
func traced(call func(context.Context) error) func(context.Context) error {
	tracer := production.Traces.Tracer("benchmark")
	return func(ctx context.Context) error {
		ctx, span := tracer.Start(ctx, "request")
		defer span.End()
		return call(ctx)
	}
}

// pgxReplayed is the number of keys that are replayed.
const pgxReplayed = 100

// pgxDB is a database with a pool of pgx, and the table of a hand-written inbox.
type pgxDB struct {
	*serverDB

	pool *pgxpool.Pool
}

func openPgx(b *testing.B, dsn string) *pgxDB {
	b.Helper()
	db := &pgxDB{serverDB: openServer(b, "pgx", dsn), pool: openPgxPool(b, dsn)}
	inbox := db.table + "_inbox"
	db.MustExec("CREATE TABLE " + inbox + " (id text PRIMARY KEY, token text, expires timestamptz, outcome bytea)")
	db.MustExec("CREATE INDEX ON " + inbox + " (expires)")
	b.Cleanup(func() { db.MustExec("DROP TABLE " + inbox) })
	return db
}

func openPgxPool(b *testing.B, dsn string) *pgxpool.Pool {
	b.Helper()
	config, err := pgxpool.ParseConfig(dsn)
	testenv.Must(b, err)
	config.MaxConns = connections
	pool, err := pgxpool.NewWithConfig(b.Context(), config)
	testenv.Must(b, err)
	b.Cleanup(pool.Close)
	return pool
}

func openPgxStore(b *testing.B, pool *pgxpool.Pool, opts ...idemsql.Option) *idempgx.Store {
	b.Helper()
	store, err := idempgx.New(b.Context(), pool, opts...)
	testenv.Must(b, err)
	b.Cleanup(func() { _ = store.Close() })
	return store
}

func (db *pgxDB) operation(b *testing.B) *idem.Operation {
	b.Helper()
	store := openPgxStore(b, db.pool, idemsql.WithTable(db.table))
	return stores.Operation(b, "orders", store, idem.ExactlyOnce)
}

// book is the effect of all transactions.
func (db *pgxDB) book(ctx context.Context, tx pgx.Tx) (receipt, error) {
	_, err := tx.Exec(ctx, db.bookText(), want.Amount)
	return want, err
}

func (db *pgxDB) bookText() string { return "INSERT INTO " + db.table + "_effects (cents) VALUES ($1)" }

func (db *pgxDB) first(op *idem.Operation) work {
	return func(ctx context.Context, i int64) error {
		_, err := idem.Execute(ctx, "box-"+strconv.FormatInt(i, 10), idempgx.InTx(db.book), idem.On(op))
		return err
	}
}

func (db *pgxDB) replay(op *idem.Operation) work {
	return func(ctx context.Context, i int64) error {
		_, err := idem.Execute(ctx, sqlKey(i%pgxReplayed), idempgx.InTx(db.book), idem.On(op))
		return err
	}
}

func (db *pgxDB) unprotected(ctx context.Context, _ int64) error {
	return pgx.BeginFunc(ctx, db.pool, func(tx pgx.Tx) error {
		_, err := db.book(ctx, tx)
		return err
	})
}

// pipelines sends BEGIN with the claim, and the outcome with COMMIT. It does not look at the
// results.
func (db *pgxDB) pipelines(ctx context.Context, i int64) error {
	key, token := "box-"+strconv.FormatInt(i, 10), rand.Text()
	var claim, complete pgx.Batch
	claim.Queue("BEGIN")
	claim.Queue("INSERT INTO "+db.table+"_inbox (id, token, expires) SELECT $1, $2, $3 "+
		"WHERE pg_try_advisory_xact_lock(hashtext($1)) ON CONFLICT DO NOTHING", key, token, time.Now().Add(time.Hour))
	complete.Queue("UPDATE "+db.table+"_inbox SET outcome = $1 WHERE id = $2 AND token = $3", []byte("outcome"), key, token)
	complete.Queue("COMMIT")

	return db.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		if err := conn.SendBatch(ctx, &claim).Close(); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, db.bookText(), want.Amount); err != nil {
			return err
		}
		return conn.SendBatch(ctx, &complete).Close()
	})
}

func (db *pgxDB) insertAndUpdate(ctx context.Context, i int64) error {
	key := "pay-" + strconv.FormatInt(i, 10)
	if _, err := db.pool.Exec(ctx, "INSERT INTO "+db.table+"_raw (id) VALUES ($1) ON CONFLICT DO NOTHING", key); err != nil {
		return err
	}
	_, err := db.pool.Exec(ctx, "UPDATE "+db.table+"_raw SET outcome = $1 WHERE id = $2", []byte("outcome"), key)
	return err
}

func (db *pgxDB) selectOutcome(ctx context.Context, i int64) error {
	var outcome []byte
	return db.pool.QueryRow(ctx, "SELECT outcome FROM "+db.table+"_raw WHERE id = $1", sqlKey(i)).Scan(&outcome)
}
