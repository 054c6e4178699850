// Package stores opens a store by its URL.
package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	"github.com/redis/rueidis"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// Forms lists the forms of a store's URL, for error messages and help texts. If the program does
// not use the default table (for Redis, the default key prefix), append # and the name to the URL,
// as in postgres://idem@db/shop#my_records.
const Forms = "sqlite:PATH, postgres://USER@HOST/DB, mysql://USER@HOST/DB or redis://HOST; add #NAME for another table or prefix"

// Store is an opened store.
type Store struct {
	driver.Driver

	close func()
	pool  *pool // nil for Redis
}

// Unwrap returns the driver, so that [driver.As] finds its optional interfaces.
func (s *Store) Unwrap() driver.Driver { return s.Driver }

// Close closes the connections to the store.
func (s *Store) Close() { s.close() }

// Open opens the store at a URL (see [Forms]), and creates or upgrades its tables. Errors do not
// contain the password.
func Open(ctx context.Context, address string) (*Store, error) {
	return open(ctx, address, idemsql.Open[*sqlx.DB])
}

// Connect opens the store at a URL without changing it. It does not create a SQLite file. Errors
// do not contain the password.
func Connect(ctx context.Context, address string) (*Store, error) {
	if path, ok := sqlitePath(address); ok && path != "" {
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("the store cannot be opened: %w", err)
		}
	}
	return open(ctx, address, idemsql.New[*sqlx.DB])
}

// Steps returns the steps that create the tables of the store at a URL. It does not connect to
// the store. For Redis it returns none.
func Steps(address string) ([]idemsql.Step, error) {
	address, name := cutName(address)
	scheme, _, _ := strings.Cut(address, ":")
	switch scheme {
	case "sqlite":
		return idemsql.Steps(idemsql.SQLite, table(name)...)
	case "postgres", "postgresql":
		return idemsql.Steps(idemsql.PostgreSQL, table(name)...)
	case "mysql":
		return idemsql.Steps(idemsql.MySQL, table(name)...) // MariaDB has the same steps
	case "redis", "rediss":
		return nil, nil
	}
	return nil, unknownKind(scheme)
}

// cutName splits a URL at # into the address of the store and the table name or key prefix. A SQL URL is
// not split if @ or / occurs after the #, because that # belongs to the credentials or the path.
func cutName(address string) (store, name string) {
	store, name, _ = strings.Cut(address, "#")
	if !strings.HasPrefix(address, "redis") && strings.ContainsAny(name, "@/") {
		return address, ""
	}
	return store, name
}

// table returns the options for a table with this name. "" means the default.
func table(name string) []idemsql.Option {
	if name == "" {
		return nil
	}
	return []idemsql.Option{idemsql.WithTable(name)}
}

func unknownKind(scheme string) error {
	return fmt.Errorf("the store %q has an unknown kind: write %s", scheme, Forms)
}

// opener creates a store on db. It is idemsql.Open or idemsql.New.
type opener func(ctx context.Context, db *sqlx.DB, opts ...idemsql.Option) (*idemsql.Store, error)

func open(ctx context.Context, address string, o opener) (*Store, error) {
	address, name := cutName(address)
	scheme, _, _ := strings.Cut(address, ":")
	switch scheme {
	case "sqlite":
		path, _ := sqlitePath(address)
		if path == "" {
			return nil, errors.New("the store sqlite: has no file name: write sqlite:idem.db")
		}
		return openSQL(ctx, "sqlite", idemsql.SQLiteDSN(path), o, table(name)...)
	case "postgres", "postgresql":
		return openSQL(ctx, "postgres", address, o, table(name)...)
	case "mysql":
		dsn, err := mysqlDSN(address)
		if err != nil {
			return nil, err
		}
		return openSQL(ctx, "mysql", dsn, o, table(name)...)
	case "redis", "rediss":
		return openRedis(address, name)
	}
	return nil, unknownKind(scheme)
}

func sqlitePath(address string) (path string, ok bool) {
	address, _ = cutName(address)
	path, ok = strings.CutPrefix(address, "sqlite:")
	return strings.TrimPrefix(path, "//"), ok
}

func openSQL(ctx context.Context, name, dsn string, o opener, opts ...idemsql.Option) (*Store, error) {
	p, err := newPool(name, dsn)
	if err != nil {
		return nil, fmt.Errorf("the URL of the store is invalid (%s): write %s", name, Forms)
	}
	s, err := o(ctx, p.db, opts...)
	if err != nil {
		return nil, errors.Join(err, p.db.Close())
	}
	return &Store{s, func() { _ = p.db.Close() }, p}, nil
}

// mysqlDSN turns a URL into the form that the Go driver needs. It keeps the parameters.
func mysqlDSN(address string) (string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || len(u.Path) < 2 {
		return "", errors.New("the URL of the store is invalid: write mysql://USER:PASSWORD@HOST:PORT/DATABASE")
	}
	c := mysql.NewConfig()
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	c.Net, c.Addr, c.DBName = "tcp", u.Host, u.Path[1:]
	if u.Port() == "" {
		c.Addr = u.Host + ":3306"
	}
	dsn := c.FormatDSN()
	if u.RawQuery == "" {
		return dsn, nil
	}
	if c, err = mysql.ParseDSN(dsn + "?" + u.RawQuery); err != nil {
		return "", errors.New("the URL of the store has invalid parameters: use the parameters of go-sql-driver/mysql")
	}
	return c.FormatDSN(), nil
}

func openRedis(address, prefix string) (*Store, error) {
	o, err := rueidis.ParseURL(address)
	if err != nil {
		return nil, errors.New("the URL of the store is invalid: write redis://USER:PASSWORD@HOST:PORT/NUMBER")
	}
	client, err := rueidis.NewClient(o)
	if err != nil {
		return nil, fmt.Errorf("the store cannot be reached: %w", err)
	}
	s, err := idemredis.New(client, idemredis.WithPrefix(cmp.Or(prefix, idemredis.DefaultPrefix)))
	if err != nil {
		client.Close()
		return nil, err
	}
	return &Store{s, client.Close, nil}, nil
}
