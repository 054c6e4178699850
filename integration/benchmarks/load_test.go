package benchmarks_test

import (
	"context"
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkLoad measures the calls of many callers. SQL is compared with hand-written statements,
// and go-redis with rueidis. See compareTurns for the metrics.
func BenchmarkLoad(b *testing.B) {
	for _, callers := range []int{64, 640} {
		b.Run("postgres/"+strconv.Itoa(callers), func(b *testing.B) {
			db := openServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
			compareTurns(b, callers, db.numbered(db.idem("first")), db.numbered(db.raw("first")))
		})
	}
	b.Run("mysql/read-first-replays/64", func(b *testing.B) {
		db := openServer(b, "mysql", testenv.Backend(b, testenv.MySQL))
		store, err := idemsql.New(b.Context(), db.DB, idemsql.WithTable(db.table), idemsql.WithReadFirst())
		testenv.Must(b, err)
		db.lease = stores.Operation(b, "payments", store, idem.AtLeastOnce)
		compareTurns(b, 64, db.numbered(db.idem("replay")), db.numbered(db.raw("replay")))
	})
	b.Run("sqlite/64", func(b *testing.B) {
		ours, raw := openSQLite(b), openSQLite(b)
		ours.SetMaxOpenConns(4)
		ours.SetMaxIdleConns(4)
		raw.SetMaxOpenConns(1) // faster than waiting for the lock of the file
		compareTurns(b, 64, withNewKey(stores.Operation(b, "payments", ours.store, idem.AtLeastOnce)), func(ctx context.Context) error {
			key := rand.Text()
			if _, err := raw.insert.ExecContext(ctx, key); err != nil {
				return err
			}
			_, err := raw.update.ExecContext(ctx, []byte("outcome"), key)
			return err
		})
	})
	b.Run("go-redis/64", func(b *testing.B) {
		other := openRedis(b, idem.AtLeastOnce, 0)
		options, err := goredis.ParseURL(testenv.Backend(b, testenv.Redis))
		testenv.Must(b, err)
		client := goredis.NewClient(options)
		defer client.Close()
		store, err := idemgoredis.New(client, idemredis.WithPrefix(other.run))
		testenv.Must(b, err)
		compareTurns(b, 64, withNewKey(stores.Operation(b, "payments", store, idem.AtLeastOnce)), withNewKey(other.op))
	})
}

// BenchmarkBatches compares first calls with and without batches, on a network with a round trip of 1 ms.
func BenchmarkBatches(b *testing.B) {
	for driver, backend := range map[string]testenv.Name{"pgx": testenv.Postgres, "postgres": testenv.Postgres, "mysql": testenv.MariaDB} {
		b.Run(driver, func(b *testing.B) {
			db := openServer(b, driver, delayed(b, testenv.Backend(b, backend), time.Millisecond))
			alone, err := idemsql.New(b.Context(), db.DB, idemsql.WithTable(db.table), idemsql.WithSweep(0), idemsql.WithoutBatches())
			testenv.Must(b, err)
			for _, callers := range []int{16, 64} {
				b.Run(strconv.Itoa(callers), func(b *testing.B) {
					compareTurns(b, callers, withNewKey(db.lease), withNewKey(stores.Operation(b, "payments", alone, idem.AtLeastOnce)))
				})
			}
		})
	}
}

func withNewKey(op *idem.Operation) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := idem.Execute(ctx, rand.Text(), charge, idem.On(op))
		return err
	}
}
