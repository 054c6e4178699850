// Package sqlpool opens a SQL store on pools of a bounded size.
package sqlpool

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/stores"
)

// One in reserveShare connections is kept for [idemsql.WithSecondPool], so that busy functions cannot delay renewals.
const reserveShare = 8

// Source describes a database.
type Source struct {
	NewPool    func() (*sql.DB, error)
	Table      string // empty: the default
	Unprepared bool
}

// GreetWait is the usual limit of [Source.Greet].
const GreetWait = 10 * time.Second

// Greet returns an error unless the server answers within wait. A server of another kind may never answer.
func (s Source) Greet(ctx context.Context, wait time.Duration) error {
	db, err := s.NewPool()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	done := make(chan error, 1)
	go func() { done <- errors.Join(db.PingContext(ctx), db.Close()) }() // lib/pq ignores ctx, until its dialer gives up
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("the store cannot be reached; check its URL: connect: %w", err)
	}
	return nil
}

// Open opens the store. Together, its pools have at most o.MaxConnections connections.
func (s Source) Open(ctx context.Context, o stores.Options) (stores.Store, error) {
	reserve := o.MaxConnections / reserveShare
	first, err := s.pool(o.MaxConnections - reserve)
	if err != nil {
		return stores.Store{}, err
	}
	closeAll := first.Close

	opts := s.options(o)
	if reserve > 0 {
		second, err := s.pool(reserve)
		if err != nil {
			return stores.Store{}, errors.Join(err, closeAll())
		}
		closeAll = func() error { return errors.Join(first.Close(), second.Close()) }
		opts = append(opts, idemsql.WithSecondPool(second))
	}

	open := idemsql.Open[*sql.DB]
	if o.Existing {
		open = idemsql.New[*sql.DB]
	}
	store, err := open(ctx, first, opts...)
	if err != nil {
		return stores.Store{}, errors.Join(err, closeAll())
	}

	if !store.Capabilities().SingleWriter { // SQLite deletes a database in memory with its last connection
		first.SetConnMaxIdleTime(time.Minute)
	}
	return stores.Store{Driver: store, Close: closeAll}, nil
}

func (s Source) pool(size int) (*sql.DB, error) {
	db, err := s.NewPool()
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

func (s Source) options(o stores.Options) []idemsql.Option {
	var opts []idemsql.Option
	if s.Table != "" {
		opts = append(opts, idemsql.WithTable(s.Table))
	}
	if s.Unprepared {
		opts = append(opts, idemsql.WithoutPreparedStatements())
	}
	if o.AcceptLostWrites {
		opts = append(opts, idemsql.WithAcceptedRisk(idemsql.RiskLostWrites))
	}
	return opts
}
