// Package sqlpool opens a SQL store with size-limited connection pools.
package sqlpool

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/sharedpool"
	"github.com/idem-go/idem/internal/driverkit/sqldial"
	"github.com/idem-go/idem/stores"
)

// One in secondPoolDivisor connections is kept for [idemsql.WithSecondPool], so that busy functions
// cannot delay renewals.
const secondPoolDivisor = 8

// Connections are replaced once they reach either of these limits, so that the pools pick up
// changes in DNS or behind a proxy. A connection is never closed while it's in use.
const (
	maxIdleTime = time.Minute
	maxLifetime = 5 * time.Minute
)

// Source describes a database.
type Source struct {
	Address    string // identifies the database and its settings; see package sharedpool
	NewPool    func() (*sql.DB, error)
	Table      string // empty for the default table
	Unprepared bool

	// Close calls closePools with a time limit. If Close is nil, there's no limit.
	Close func(closePools func() error) error

	dialer *sqldial.Dialer // nil if the client dials its own sockets
}

// GreetWait is the usual timeout for [Source.Greet].
const GreetWait = 10 * time.Second

// Greet pings the server, and returns an error unless it responds within wait. A server that speaks
// another protocol may never respond.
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
		return fmt.Errorf("cannot connect to the store (check its URL): %w", err)
	}
	return nil
}

// pools holds a store's connections, which stores with the same address may share.
type pools struct {
	first, second *sql.DB         // second is nil if the limit is too small to keep any in reserve
	dialer        *sqldial.Dialer // the one that opened their sockets; may be nil
}

// Open opens the store. Together, its pools have at most o.MaxConnections connections.
func (s Source) Open(ctx context.Context, o stores.Options) (stores.Store, error) {
	p, release, err := sharedpool.Acquire(ctx, s.Address, func() (pools, func() error, error) { return s.openPools(o) })
	if err != nil {
		return stores.Store{}, err
	}

	open := idemsql.Open[*sql.DB]
	if o.Existing {
		open = idemsql.New[*sql.DB]
	}
	store, err := open(ctx, p.first, s.storeOptions(p, o)...)
	if err != nil {
		return stores.Store{}, errors.Join(err, release())
	}

	if !store.Capabilities().SingleWriter { // SQLite deletes an in-memory database when its last connection closes
		p.first.SetConnMaxIdleTime(maxIdleTime)
		p.first.SetConnMaxLifetime(maxLifetime)
		if p.second != nil {
			p.second.SetConnMaxLifetime(maxLifetime)
		}
	}
	return stores.Store{Driver: store, Close: release}, nil
}

func (s Source) openPools(o stores.Options) (_ pools, closePools func() error, err error) {
	p := pools{dialer: s.dialer}
	reserve := o.MaxConnections / secondPoolDivisor
	p.first, err = s.newBoundedPool(o.MaxConnections - reserve)
	if err == nil && reserve > 0 {
		p.second, err = s.newBoundedPool(reserve)
	}
	if err != nil {
		return pools{}, nil, errors.Join(err, s.closePools(p))
	}
	return p, func() error { return s.closePools(p) }, nil
}

func (s Source) closePools(p pools) error {
	closePools := func() (err error) {
		for _, db := range []*sql.DB{p.first, p.second} {
			if db != nil {
				err = errors.Join(err, db.Close())
			}
		}
		return err
	}
	if s.Close == nil {
		return closePools()
	}
	return s.Close(closePools)
}

func (s Source) newBoundedPool(size int) (*sql.DB, error) {
	db, err := s.NewPool()
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

func (s Source) storeOptions(p pools, o stores.Options) []idemsql.Option {
	opts := []idemsql.Option{idemsql.WithTable(cmp.Or(s.Table, idemsql.DefaultTable))}
	if p.second != nil {
		opts = append(opts, idemsql.WithSecondPool(p.second))
	}
	if p.dialer != nil {
		opts = append(opts, dialerOption{dialer: p.dialer})
	}
	if s.Unprepared {
		opts = append(opts, idemsql.WithoutPreparedStatements())
	}
	if o.AcceptLostWrites {
		opts = append(opts, idemsql.WithAcceptedRisk(idemsql.RiskLostWrites))
	}
	return opts
}

// dialerOption implements [sqldial.Option].
type dialerOption struct {
	idemsql.Option // always nil; embedded only to implement idemsql.Option

	dialer *sqldial.Dialer
}

var _ sqldial.Option = dialerOption{}

// Dialer implements [sqldial.Option].
func (o dialerOption) Dialer() *sqldial.Dialer { return o.dialer }
