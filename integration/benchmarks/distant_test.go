package benchmarks_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

const distantPoolSize = 16

// distantStore is an empty store whose server is 1 ms away. On PostgreSQL, it uses idempgx.
type distantStore struct {
	store driver.Driver
	table string
	url   string   // for the idem command
	near  *sqlx.DB // without the delay, to prepare the table

	traffic traffic

	query func(text string) error
	inTx  func(f func(joined context.Context) error) error
}

// onDistantServers runs a benchmark on PostgreSQL and MySQL.
func onDistantServers(b *testing.B, run func(b *testing.B, server testenv.Name)) {
	b.Helper()
	b.Run("postgres", func(b *testing.B) { run(b, testenv.Postgres) })
	b.Run("mysql", func(b *testing.B) { run(b, testenv.MySQL) })
}

func openDistantStore(b *testing.B, server testenv.Name) *distantStore {
	b.Helper()
	place := allstores.NewPlace(b, server)
	s := &distantStore{table: place.Table, near: sqlx.MustOpen(place.Driver, place.DSN)}
	dsn := s.traffic.distant(b, place.DSN)
	b.Cleanup(func() { _ = s.near.Close() })
	if server == testenv.Postgres {
		s.connectToPostgres(b, dsn)
	} else {
		s.connectToMySQL(b, dsn)
	}
	return s
}

func (s *distantStore) connectToPostgres(b *testing.B, dsn string) {
	b.Helper()
	ctx := b.Context()
	pool, err := pgxpool.New(ctx, fmt.Sprint(dsn, "&pool_max_conns=", distantPoolSize))
	testenv.Must(b, err)
	b.Cleanup(pool.Close)
	store, err := idempgx.Open(ctx, pool, idemsql.WithTable(s.table))
	testenv.Must(b, err)
	b.Cleanup(func() { _ = store.Close() })

	s.store = store
	s.url = dsn + "#" + s.table
	s.query = func(text string) error { return testenv.ErrorOf(pool.Exec(ctx, text)) }
	s.inTx = func(f func(context.Context) error) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return f(store.Join(ctx, tx)) })
	}
}

func (s *distantStore) connectToMySQL(b *testing.B, dsn string) {
	b.Helper()
	ctx := b.Context()
	db, err := sqlx.Open("mysql", dsn)
	testenv.Must(b, err)
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(distantPoolSize)
	db.SetMaxIdleConns(distantPoolSize)
	store, err := idemsql.Open(ctx, db, idemsql.WithTable(s.table))
	testenv.Must(b, err)

	s.store = store
	s.url = "mysql://" + strings.NewReplacer("tcp(", "", ")", "").Replace(dsn) + "#" + s.table
	s.query = func(text string) error { return testenv.ErrorOf(db.ExecContext(ctx, text)) }
	s.inTx = func(f func(context.Context) error) error {
		tx, err := db.BeginTxx(ctx, nil)
		if err != nil {
			return err
		}
		if err := f(store.Join(ctx, tx)); err != nil {
			_ = tx.Rollback()
			return err
		}
		return tx.Commit()
	}
}

// copyRecord adds n copies of the record with this ID, under keys that are spread like random ones.
// It divides them among the given number of nested scopes, and makes them older by age. On MySQL,
// it inserts them in order, because that's many times as fast.
func (s *distantStore) copyRecord(b *testing.B, id string, n, scopes int, age time.Duration) {
	b.Helper()
	const (
		copied = "format, state, guarantee, on_lapse, took_over, attempt, token, fence, generation, retention, tombstone, fingerprint, owner, outcome"
		digits = "(SELECT 0 AS d UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 " +
			"UNION SELECT 5 UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)"
	)
	newKey := fmt.Sprintf(`scope || convert_to('6:' || lpad(CAST(i %% %d AS text), 6, '0') || ',', 'UTF8'), `+
		`convert_to('order-' || gen_random_uuid(), 'UTF8')`, scopes)
	numbers := fmt.Sprintf("generate_series(1, %d) AS i", n)
	if s.near.DriverName() == "mysql" {
		newKey = fmt.Sprintf(`CONCAT(scope, '6:', LPAD(i * %[1]d DIV %[2]d, 6, '0'), ','), `+
			`CONCAT('order-', LOWER(LPAD(HEX(i * %[3]d), 8, '0')), '%[4]s')`, scopes, n, int64(1<<32)/int64(n+1), newUUID()[8:])
		numbers = fmt.Sprintf(`(SELECT a.d * 100000 + b.d * 10000 + c.d * 1000 + d.d * 100 + e.d * 10 + f.d AS i
			FROM %[1]s a, %[1]s b, %[1]s c, %[1]s d, %[1]s e, %[1]s f HAVING i < %[2]d ORDER BY i LIMIT %[2]d) AS numbers`, digits, n)
	}
	s.near.MustExec(fmt.Sprintf(`INSERT INTO %[1]s (scope, id, claimed_at, lease_end, ended_at, purge_at, %[2]s)
		SELECT %[3]s, claimed_at - %[4]d, lease_end - %[4]d, ended_at - %[4]d, purge_at - %[4]d, %[2]s
		FROM (SELECT scope, claimed_at, lease_end, ended_at, purge_at, %[2]s FROM %[1]s WHERE id = '%[5]s' LIMIT 1) AS model,
		%[6]s`, s.table, copied, newKey, age.Microseconds(), id, numbers))
	s.analyze()
}

func (s *distantStore) analyze() {
	if s.near.DriverName() == "mysql" {
		s.near.MustExec("ANALYZE TABLE " + s.table)
	} else {
		s.near.MustExec("VACUUM ANALYZE " + s.table)
	}
}

// A task prepares one run of some work, and returns the part to time.
type task func() (timed func())

// unprepared is a task that needs no preparation.
func unprepared(timed func()) task { return func() func() { return timed } }

// compareTasks runs both tasks in turns, and reports their median times as "ms" and "their-ms".
// Unlike in compareTurns, "slowdown" is the first time divided by the second, so lower is better.
func compareTasks(b *testing.B, rounds int, ours, theirs task) {
	b.Helper()
	milliseconds := func(prepare task) float64 {
		timed := prepare()
		began := time.Now()
		timed()
		return time.Since(began).Seconds() * 1000
	}

	var our, their []float64
	for b.Loop() {
		for range rounds {
			our = append(our, milliseconds(ours))
			their = append(their, milliseconds(theirs))
		}
	}
	b.ReportMetric(0, "ns/op") // hide the time of all rounds, which means nothing here
	b.ReportMetric(median(our), "ms")
	b.ReportMetric(median(their), "their-ms")
	b.ReportMetric(median(our)/median(their), "slowdown")
}
