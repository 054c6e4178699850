// Package outage provides stores that fail, for the tests of the transports.
package outage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

// Store is a store whose first claims fail.
type Store struct {
	driver.Driver

	refused int64
	claims  atomic.Int64
}

// Of returns a store that refuses the given number of claims and then behaves like d.
func Of(d driver.Driver, claims int) *Store { return &Store{Driver: d, refused: int64(claims)} }

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if s.claims.Add(1) <= s.refused {
		return driver.ClaimResult{}, fmt.Errorf("outage: %w", driver.ErrBusy)
	}
	return s.Driver.Claim(ctx, p)
}

// Over reports whether the outage is over.
func (s *Store) Over() bool { return s.claims.Load() > s.refused }

// Down is a store whose claims always fail, with an error that clients must not see.
type Down struct{ driver.Driver }

// Claim implements [driver.Driver].
func (Down) Claim(context.Context, driver.ClaimParams) (driver.ClaimResult, error) {
	return driver.ClaimResult{}, errors.New("idem: dialing sql server: secret host is down")
}

// Conflicting returns a store that rolls back its first transaction, as after a serialization failure, and then calls meanwhile.
func Conflicting(d driver.Driver, meanwhile func()) driver.Driver { return &conflicting{d, meanwhile} }

type conflicting struct {
	driver.Driver

	meanwhile func()
}

func (c *conflicting) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	tx, _ := driver.As[driver.Transactor](c.Driver)
	if c.meanwhile == nil {
		return tx.Transact(ctx, p, fn)
	}
	_, err := tx.Transact(ctx, p, func(ctx context.Context, r driver.ClaimResult) (driver.CompleteParams, error) {
		_, err := fn(ctx, r)
		return driver.CompleteParams{}, errors.Join(err, errors.New("rolled back"))
	})
	c.meanwhile()
	c.meanwhile = nil
	return driver.TransactResult{}, errors.Join(driver.ErrConflict, err)
}
