package benchmarks_test

import (
	"context"
	"crypto/rand"
	"strconv"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	"github.com/idem-go/idem/internal/testenv"
)

// BenchmarkLoad measures first calls of many callers. SQL is compared with hand-written statements,
// and go-redis with rueidis. See compareTurns for the metrics.
func BenchmarkLoad(b *testing.B) {
	for _, callers := range []int{64, 640} {
		b.Run("postgres/"+strconv.Itoa(callers), func(b *testing.B) {
			db := openServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
			compareTurns(b, callers, db.numbered(db.idem("first")), db.numbered(db.raw("first")))
		})
	}
	b.Run("sqlite/64", func(b *testing.B) {
		ours, raw := openSQLite(b), openSQLite(b)
		ours.SetMaxOpenConns(4)
		ours.SetMaxIdleConns(4)
		raw.SetMaxOpenConns(1) // faster than waiting for the lock of the file
		compareTurns(b, 64, withNewKey(operation(b, ours.store, idem.AtLeastOnce)), func(ctx context.Context) error {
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
		compareTurns(b, 64, withNewKey(operation(b, store, idem.AtLeastOnce)), withNewKey(other.op))
	})
}

func withNewKey(op *idem.Operation) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := idem.Execute(ctx, rand.Text(), charge, idem.On(op))
		return err
	}
}
