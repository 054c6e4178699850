package benchmarks_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/redis/rueidis"
	modernc "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// The stores in this file are limited by injected latency rather than by the CPU, so their capacity
// is known.
const (
	throttledConnections = 2
	throttledTrip        = 100 * time.Millisecond
	throttledScriptTime  = throttledTrip / throttledConnections // gives Redis the same capacity as the SQL servers

	// throttledCapacity is how many calls with a rerun window the stores can serve per second
	// without batches. Each takes three round trips.
	throttledCapacity = float64(time.Second) / float64(3*throttledScriptTime)
)

var throttledStores = []struct {
	name string
	open func(*testing.B) driver.Driver
}{
	{"postgres", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledSQL(b, "pgx", testenv.Postgres, throttledTrip)
	}},
	{"mysql", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledSQL(b, "mysql", testenv.MySQL, throttledTrip)
	}},
	{"mariadb", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledSQL(b, "mysql", testenv.MariaDB, throttledTrip)
	}},
	{"unbatched-mysql", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledSQL(b, "mysql", testenv.MySQL, throttledTrip, idemsql.WithoutBatches())
	}},
	{"redis", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledRedis(b, throttledScriptTime)
	}},
	{"sqlite", func(b *testing.B) driver.Driver {
		b.Helper()
		return openThrottledSQLite(b, 3*throttledScriptTime/2) // only two of a call's three requests commit
	}},
}

func openThrottledSQL(b *testing.B, client string, backend testenv.Name, trip time.Duration, opts ...idemsql.Option) driver.Driver {
	b.Helper()
	dsn := testenv.Backend(b, backend)
	table := connectServer(b, client, dsn).table

	db := sqlx.MustOpen(client, delayed(b, dsn, trip))
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(throttledConnections)
	db.SetMaxIdleConns(throttledConnections)
	store, err := idemsql.New(b.Context(), db, append(opts, idemsql.WithTable(table))...)
	testenv.Must(b, err)
	return store
}

// openThrottledSQLite makes each commit take time, as on a slow disk.
func openThrottledSQLite(b *testing.B, commitTime time.Duration) driver.Driver {
	b.Helper()
	// Without real syncs, the machine's disk doesn't add to commitTime.
	dsn := strings.Replace(idemsql.SQLiteDSN(filepath.Join(b.TempDir(), "bench.db")), "synchronous(FULL)", "synchronous(OFF)", 1)
	db := sqlx.NewDb(sql.OpenDB(slowDisk{dsn, commitTime}), "sqlite")
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(throttledConnections)
	db.SetMaxIdleConns(throttledConnections)
	store, err := idemsql.Open(b.Context(), db)
	testenv.Must(b, err)
	return store
}

// slowDisk opens SQLite connections that pause before each commit.
type slowDisk struct {
	dsn        string
	commitTime time.Duration
}

func (slowDisk) Driver() sqldriver.Driver { return new(modernc.Driver) }

func (d slowDisk) Connect(context.Context) (sqldriver.Conn, error) {
	conn, err := d.Driver().Open(d.dsn)
	if hooks, ok := conn.(modernc.HookRegisterer); ok && err == nil {
		hooks.RegisterCommitHook(func() int32 {
			sleepUntil(time.Now().Add(d.commitTime))
			return 0
		})
	}
	return conn, err
}

// openThrottledRedis makes each script take time, one after another. A slow network alone wouldn't
// limit Redis, because rueidis pipelines its commands.
func openThrottledRedis(b *testing.B, scriptTime time.Duration) driver.Driver {
	b.Helper()
	prefix := openRedis(b, idem.AtLeastOnce, 0).run // its records are deleted afterward

	var busy sync.Mutex
	address := proxied(b, strings.TrimPrefix(testenv.Backend(b, testenv.Redis), "redis://"), func(client, server net.Conn) {
		go forward(client, server, 0)
		forwardScripts(server, client, &busy, scriptTime)
	})
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}})
	testenv.Must(b, err)
	b.Cleanup(client.Close)
	store, err := idemredis.New(client, idemredis.WithPrefix(prefix))
	testenv.Must(b, err)
	return store
}

// forwardScripts copies a client's commands to Redis, and holds busy for as long as their scripts
// are meant to take. Like Redis, it reads up to 16 KiB from one connection before it serves the
// next.
func forwardScripts(server, client net.Conn, busy *sync.Mutex, scriptTime time.Duration) {
	defer server.Close()
	commands := make([]byte, 16<<10)
	for {
		n, err := client.Read(commands)
		if err != nil {
			return
		}
		busy.Lock()
		sleepUntil(time.Now().Add(time.Duration(bytes.Count(commands[:n], []byte("EVALSHA"))) * scriptTime))
		busy.Unlock()
		if _, err := server.Write(commands[:n]); err != nil {
			return
		}
	}
}
