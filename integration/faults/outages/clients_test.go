package outages_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/stores"
	_ "github.com/idem-go/idem/stores/mysql"
	_ "github.com/idem-go/idem/stores/postgres"
)

// program is a store, and the pool that it shares with the rest of a program.
type program struct {
	site  *site // nil unless the server is a SQL server
	relay *relay
	store driver.Driver

	connections int // of the pool of go-redis or MongoDB

	plain call                              // writes an order without idem
	write func(context.Context) error       // writes one in the transaction of an ExactlyOnce function; nil: there are none
	hold  func(*testing.T) (release func()) // takes a connection of the pool
}

// client is a way to reach a server. Its own limits for requests are longer than any trouble.
type client struct {
	name        string
	server      testenv.Name
	multiplexes bool // it has no pool
	open        func(*testing.T, *program)
}

var clients = []client{
	{name: "lib-pq", server: testenv.Postgres, open: openSQL("postgres", "&binary_parameters=yes")},
	{name: "pgx-stdlib", server: testenv.Postgres, open: openSQL("pgx", "&default_query_exec_mode=exec")},
	{name: "pgxpool", server: testenv.Postgres, open: openPgxpool},
	{name: "pgxpool-behind-stdlib", server: testenv.Postgres, open: openPgxpoolBehindSQL},
	{name: "postgres-url", server: testenv.Postgres, open: openURL},
	{name: "mysql", server: testenv.MySQL, open: openSQL("mysql", "")},
	{name: "mysql-url", server: testenv.MySQL, open: openURL},
	{name: "mariadb", server: testenv.MariaDB, open: openSQL("mysql", "")},
	{name: "rueidis", server: testenv.Redis, multiplexes: true, open: openRueidis},
	{name: "go-redis", server: testenv.Redis, open: openGoRedis},
	{name: "mongo", server: testenv.Mongo, open: openMongo},
}

const (
	patience = 5 * time.Minute
	order    = "INSERT INTO orders VALUES (1)"
)

func (c client) start(t *testing.T, o siteOptions) *program {
	t.Helper()
	p, host := c.prepare(t, o)
	p.relay = newRelay(t, host)
	c.open(t, p)
	return p
}

// prepare returns a program that isn't connected yet, and the address of its server.
func (c client) prepare(t *testing.T, o siteOptions) (p *program, host string) {
	t.Helper()
	p = &program{connections: cmp.Or(o.connections, poolSize)}
	switch {
	case onPostgres(c):
		p.site = newPostgresSite(t, o)
	case onSQL(c):
		p.site = newMySQLSite(t, c.server)
	}
	if p.site != nil {
		return p, p.site.host
	}

	u, err := url.Parse(testenv.Backend(t, c.server))
	testenv.Must(t, err)
	return p, u.Host
}

// throughRelay returns the URL of a server that is not a SQL server.
func (p *program) throughRelay(t *testing.T, server testenv.Name) string {
	t.Helper()
	u, err := url.Parse(testenv.Backend(t, server))
	testenv.Must(t, err)
	u.Host = p.relay.addr
	return u.String()
}

// openSQL uses database/sql. forPooler is what the driver needs behind PgBouncer.
func openSQL(driverName, forPooler string) func(*testing.T, *program) {
	return func(t *testing.T, p *program) {
		t.Helper()
		s := p.site
		dsn := s.url(p.relay.addr)
		var opts []idemsql.Option
		switch {
		case !s.postgres:
			password, _ := s.user.Password()
			dsn = s.user.Username() + ":" + password + "@tcp(" + p.relay.addr + ")/" + s.database
		case s.pooled:
			dsn += forPooler
			opts = append(opts, idemsql.WithoutPreparedStatements())
		}
		if driverName == "postgres" { // as the guide says: nothing else ends a handshake of lib/pq
			dsn += "&connect_timeout=10"
		}

		db := openAdmin(t, driverName, dsn)
		db.SetMaxOpenConns(poolSize)
		db.SetMaxIdleConns(poolSize)
		store, err := idemsql.Open(t.Context(), db, opts...)
		testenv.Must(t, err)
		p.useSQL(store)
	}
}

func openURL(t *testing.T, p *program) {
	t.Helper()
	address := p.site.url(p.relay.addr)
	if p.site.pooled {
		address += "&pgbouncer=true"
	}
	store, err := stores.Open(t.Context(), address, stores.Options{MaxConnections: poolSize})
	testenv.Must(t, err)
	t.Cleanup(func() { _ = store.Close() })
	p.useSQL(store.Driver.(*idemsql.Store))
}

func (p *program) useSQL(store *idemsql.Store) {
	db := store.DB()
	p.store = store
	p.plain = func(ctx context.Context, _ string) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, order); err != nil {
			return errors.Join(err, tx.Rollback())
		}
		return tx.Commit()
	}
	p.write = func(ctx context.Context) error {
		tx, ok := idemsql.Tx(ctx)
		if !ok {
			return sql.ErrTxDone
		}
		_, err := tx.ExecContext(ctx, order)
		return err
	}
	p.hold = func(t *testing.T) func() {
		t.Helper()
		conn, err := db.Conn(t.Context())
		testenv.Must(t, err)
		return func() { _ = conn.Close() }
	}
}

func (p *program) newPgxpool(t *testing.T) *pgxpool.Pool {
	t.Helper()
	address := p.site.url(p.relay.addr) + "&pool_max_conns=" + strconv.Itoa(poolSize)
	if p.site.pooled {
		address += "&default_query_exec_mode=exec"
	}
	pool, err := pgxpool.New(context.Background(), address)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func openPgxpoolBehindSQL(t *testing.T, p *program) {
	t.Helper()
	db := stdlib.OpenDBFromPool(p.newPgxpool(t))
	t.Cleanup(func() { _ = db.Close() })
	var opts []idemsql.Option
	if p.site.pooled {
		opts = append(opts, idemsql.WithoutPreparedStatements())
	}
	store, err := idemsql.Open(t.Context(), db, opts...)
	testenv.Must(t, err)
	p.useSQL(store)
}

func openPgxpool(t *testing.T, p *program) {
	t.Helper()
	pool := p.newPgxpool(t)
	store, err := idempgx.Open(t.Context(), pool)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = store.Close() })

	insert := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, order)
		return err
	}
	p.store = store
	p.plain = func(ctx context.Context, _ string) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return insert(ctx, tx) })
	}
	p.write = func(ctx context.Context) error {
		tx, ok := idempgx.Tx(ctx)
		if !ok {
			return sql.ErrTxDone
		}
		return insert(ctx, tx)
	}
	p.hold = func(t *testing.T) func() {
		t.Helper()
		conn, err := pool.Acquire(t.Context())
		testenv.Must(t, err)
		return conn.Release
	}
}

func openRueidis(t *testing.T, p *program) {
	t.Helper()
	o := rueidis.MustParseURL(p.throughRelay(t, testenv.Redis))
	o.ConnWriteTimeout = patience
	o.Dialer.Timeout = patience
	c, err := rueidis.NewClient(o)
	testenv.Must(t, err)
	t.Cleanup(c.Close)

	prefix := allstores.NewPlace(t, testenv.Redis).Table + ":"
	p.store, err = idemredis.New(c, idemredis.WithPrefix(prefix))
	testenv.Must(t, err)
	p.plain = func(ctx context.Context, key string) error {
		return c.Do(ctx, c.B().Set().Key(prefix+key).Value("ordered").Ex(patience).Build()).Error()
	}
}

func openGoRedis(t *testing.T, p *program) {
	t.Helper()
	o, err := redis.ParseURL(p.throughRelay(t, testenv.Redis))
	testenv.Must(t, err)
	o.ContextTimeoutEnabled = true
	o.PoolSize = p.connections
	o.PoolTimeout = patience
	o.ReadTimeout = patience
	c := redis.NewClient(o)
	t.Cleanup(func() { _ = c.Close() })

	prefix := allstores.NewPlace(t, testenv.Redis).Table + ":"
	p.store, err = idemgoredis.New(c, idemredis.WithPrefix(prefix))
	testenv.Must(t, err)
	p.plain = func(ctx context.Context, key string) error { return c.Set(ctx, prefix+key, "ordered", patience).Err() }
	p.hold = func(t *testing.T) func() {
		t.Helper()
		conn := c.Conn()
		testenv.Must(t, conn.Ping(t.Context()).Err())
		return func() { _ = conn.Close() }
	}
}

func openMongo(t *testing.T, p *program) {
	t.Helper()
	address := p.throughRelay(t, testenv.Mongo)
	if !strings.Contains(address, "directConnection") {
		t.Skip("the client would find the members of the replica set, and bypass the relay")
	}
	holding := make(chan struct{}, poolSize)
	settings := options.Client().SetMaxPoolSize(uint64(p.connections)).SetMonitor(onSleep(holding))
	settings.SetConnectTimeout(patience)
	settings.SetServerSelectionTimeout(patience) // it also limits the wait for a connection of the pool
	db := mongotest.Connect(t, address, settings)
	orders := mongotest.Create(t, db, mongotest.Name(t, db))

	p.store = mongotest.Store(t, db, mongotest.Name(t, db))
	p.write = func(ctx context.Context) error {
		_, err := orders.InsertOne(ctx, bson.M{"id": 1})
		return err
	}
	p.plain = func(ctx context.Context, _ string) error { return p.write(ctx) }

	// The client lends no connections, so a command holds one: it sleeps until it is cancelled.
	p.hold = func(t *testing.T) func() {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		sleep := bson.D{{Key: "sleep", Value: 1}, {Key: "lock", Value: "none"}, {Key: "secs", Value: 2 * long.Seconds()}}
		go db.Client().Database("admin").RunCommand(ctx, sleep)
		<-holding
		return cancel
	}
}

func onSleep(began chan<- struct{}) *event.CommandMonitor {
	return &event.CommandMonitor{Started: func(_ context.Context, e *event.CommandStartedEvent) {
		if e.CommandName == "sleep" {
			began <- struct{}{}
		}
	}}
}
