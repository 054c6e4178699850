// Package postgres registers the URLs postgres://USER:PASSWORD@HOST:PORT/DATABASE and postgresql://… with package
// stores. They take the parameters of psql, lib/pq and pgx. As in psql, the default of sslmode is prefer. Behind a
// pooler without prepared statements, add pgbouncer=true.
//
// The store uses lib/pq, which lacks channel_binding=require, require_auth and sslpassword. For URLs with these it uses
// pgx, and the program must import github.com/jackc/pgx/v5/stdlib.
package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/idem-go/idem/stores"
	"github.com/idem-go/idem/stores/internal/sqlpool"
)

//nolint:gochecknoinits // a program imports the package for this
func init() {
	stores.Register("postgres", open)
	stores.Register("postgresql", open)
}

func open(ctx context.Context, u stores.URL, o stores.Options) (stores.Store, error) {
	s, err := settingsOf(u.Address)
	if err != nil {
		return stores.Store{}, err
	}
	if size := s["pool_max_conns"]; size != "" {
		if o.MaxConnections, err = strconv.Atoi(size); err != nil || o.MaxConnections < 1 {
			return stores.Store{}, errors.New("pool_max_conns must be a number above 0")
		}
	}
	source := sqlpool.Source{Table: u.Name, Unprepared: s.behindPooler()}
	connectTimeout, _ := time.ParseDuration(s["connect_timeout"] + "s") // the client reports an invalid one
	wait := sqlpool.GreetWait + connectTimeout

	if name := s.needsPgx(); name != "" {
		if !slices.Contains(sql.Drivers(), "pgx/v5") {
			return stores.Store{}, fmt.Errorf(`the parameter %s needs pgx: add import _ "github.com/jackc/pgx/v5/stdlib"`, name)
		}
		source.NewPool = func() (*sql.DB, error) { return sql.Open("pgx/v5", s.forPgx().dsn()) }
		if err := source.Greet(ctx, wait); err != nil {
			return stores.Store{}, err
		}
		return source.Open(ctx, o)
	}

	d := &dialer{timeout: o.Timeout}
	connector, err := newConnector(s.forPq(), d)
	if err != nil {
		return stores.Store{}, fmt.Errorf("the URL of the store is invalid: %w", err)
	}
	source.NewPool = func() (*sql.DB, error) { return sql.OpenDB(connector), nil }

	// A migration may take long, so first find out whether the server answers at all.
	if err := source.Greet(ctx, wait); err != nil {
		return stores.Store{}, err
	}

	d.patient.Store(true)
	defer d.patient.Store(false)
	return source.Open(ctx, o)
}
