package main

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib" // database/sql driver pgx
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"  // database/sql driver postgres
	_ "modernc.org/sqlite" // database/sql driver sqlite

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// backend is one store, with several handles: drivers that share the store as separate processes
// would.
type backend struct {
	name        string
	handles     []driver.Driver // their requests get faults
	clean       driver.Driver   // without faults and proxy, for audits
	proxy       *faults.Proxy   // between the handles and the server; nil: none
	effectTable *effectTable    // nil: the store does not support ExactlyOnce
	closers     []func() error

	// masters returns the servers that have the records now. After a failover, other servers have
	// them. A failover can lose acknowledged writes, which is not a bug in the driver. masters is
	// nil if the store cannot fail over.
	masters func(ctx context.Context) string
}

// effectTable records the effects of ExactlyOnce functions, in the database of the store.
type effectTable struct {
	db    *sqlx.DB
	table string
}

func (i *effectTable) effect(ctx context.Context, key string) error {
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return errors.New("soak: the context carries no transaction")
	}
	_, err := tx.ExecContext(ctx, tx.Rebind("INSERT INTO "+i.table+" (id) VALUES (?)"), key)
	return err
}

// effects returns how many committed effects each key of an epoch has.
func (i *effectTable) effects(ctx context.Context, epoch string) (map[string]int, error) {
	var ids []string
	err := i.db.SelectContext(ctx, &ids, i.db.Rebind("SELECT id FROM "+i.table+" WHERE id LIKE ?"), epoch+"%")
	counts := make(map[string]int)
	for _, id := range ids {
		counts[id]++
	}
	return counts, err
}

// close closes everything that was opened, and removes all references to it. A closed client still
// has its buffers, 1 MiB for each connection, while anything refers to it.
func (b *backend) close() error {
	var errs []error
	for _, f := range slices.Backward(b.closers) {
		errs = append(errs, f())
	}
	*b = backend{name: b.name}
	return errors.Join(errs...)
}

// handleCount is how many handles a store has.
const handleCount = 3

// backends opens every store that is available.
func backends(ctx context.Context) (list []*backend, err error) {
	for _, open := range []func(context.Context) (*backend, error){
		openMemory, openSQLite, openPostgres, openMySQL("MySQL", "IDEM_TEST_MYSQL"), openMySQL("MariaDB", "IDEM_TEST_MARIADB"),
		openRedis, openRedisGroup("Redis Cluster", "IDEM_TEST_REDIS_CLUSTER"), openRedisGroup("Redis Sentinel", "IDEM_TEST_REDIS_SENTINEL"),
	} {
		b, err := open(ctx)
		if err != nil {
			for _, b := range list {
				err = errors.Join(err, b.close())
			}
			return nil, err
		}
		if b != nil {
			list = append(list, b)
		}
	}
	return list, nil
}

func openMemory(context.Context) (*backend, error) {
	s, err := idemmemory.New(idemmemory.WithMaxRecords(1 << 20))
	if err != nil {
		return nil, err
	}
	return &backend{name: "memory", handles: []driver.Driver{s, s, s}, clean: s}, nil
}

func openSQLite(ctx context.Context) (*backend, error) {
	folder, err := os.MkdirTemp("", "idem-soak-")
	if err != nil {
		return nil, err
	}
	dsn := idemsql.SQLiteDSN(filepath.Join(folder, "soak.db"))
	b := &backend{name: "SQLite", closers: []func() error{func() error { return os.RemoveAll(folder) }}}
	return b, b.openSQL(ctx, dsn, "sqlite", dsn, "sqlite", "sqlite", "sqlite")
}

func openPostgres(ctx context.Context) (*backend, error) {
	dsn := os.Getenv("IDEM_TEST_POSTGRES")
	u, err := url.Parse(dsn)
	if dsn == "" || err != nil {
		return nil, err
	}
	b := &backend{name: "PostgreSQL"}
	if err := b.openProxy(u.Host); err != nil {
		return nil, err
	}
	u.Host = b.proxy.Addr()
	return b, b.openSQL(ctx, dsn, "postgres", u.String(), "postgres", "pgx", "postgres")
}

func openMySQL(name, variable string) func(context.Context) (*backend, error) {
	return func(ctx context.Context) (*backend, error) {
		dsn := os.Getenv(variable)
		if dsn == "" {
			return nil, nil
		}
		c, err := mysql.ParseDSN(dsn)
		if err != nil {
			return nil, err
		}
		c.Logger = &mysql.NopLogger{}
		b := &backend{name: name}
		if err := b.openProxy(c.Addr); err != nil {
			return nil, err
		}
		c.Addr = b.proxy.Addr()
		_ = mysql.SetLogger(&mysql.NopLogger{}) // do not log the connections that are cut on purpose
		return b, b.openSQL(ctx, dsn, "mysql", c.FormatDSN(), "mysql", "mysql", "mysql")
	}
}

func (b *backend) openProxy(target string) (err error) {
	b.proxy, err = faults.NewProxy(target)
	if err == nil {
		b.closers = append(b.closers, b.proxy.Close)
	}
	return err
}

// openSQL creates new tables. The arguments "direct" and "through" are names of database/sql
// drivers. b.clean connects to dsn with the direct driver. Each of the other drivers connects to
// the proxied DSN, and its store is added to b.handles.
func (b *backend) openSQL(ctx context.Context, dsn, direct, proxied string, through ...string) error {
	table := "idem_soak_" + strings.ToLower(rand.Text()[:10])
	open := func(name, dsn string) (*sqlx.DB, *idemsql.Store, error) {
		db, err := sqlx.Open(name, dsn)
		if err != nil {
			return nil, nil, err
		}
		db.SetMaxOpenConns(10)
		b.closers = append(b.closers, func() error { _ = db.Close(); return nil }) // closing a connection that was cut returns an error
		store, err := idemsql.New(ctx, db, idemsql.WithTable(table))
		return db, store, err
	}
	db, clean, err := open(direct, dsn)
	if err != nil {
		return err
	}
	if err := clean.Migrate(ctx); err != nil {
		return err
	}
	b.clean, b.effectTable = clean, &effectTable{db: db, table: table + "_effects"}
	if _, err := db.ExecContext(ctx, "CREATE TABLE "+b.effectTable.table+" (id VARCHAR(200) NOT NULL)"); err != nil {
		return err
	}
	b.closers = append(b.closers, func() error {
		var err error
		for _, suffix := range []string{"", "_version", "_effects"} {
			_, failed := db.ExecContext(context.Background(), "DROP TABLE "+table+suffix)
			err = errors.Join(err, failed)
		}
		return err
	})
	for _, name := range through {
		_, store, err := open(name, proxied)
		if err != nil {
			return err
		}
		b.handles = append(b.handles, store)
	}
	return nil
}
