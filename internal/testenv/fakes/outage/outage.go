// Package outage provides stores that fail, for the tests of the transports.
package outage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"

	"github.com/idem-go/idem/driver"
)

// errRefused is what a client reports while its server is down. Unlike [driver.ErrBusy], it doesn't
// promise the engine that nothing was written.
var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// Store is a store whose first claims fail.
type Store struct {
	driver.Driver

	limit   int
	mu      sync.Mutex
	refused map[driver.Token]bool
}

// Of returns a store that refuses the given number of claims, however often the engine resends
// them, and then behaves like d.
func Of(d driver.Driver, claims int) *Store {
	return &Store{Driver: d, limit: claims, refused: map[driver.Token]bool{}}
}

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if s.refuses(p.Token) {
		return driver.ClaimResult{}, fmt.Errorf("outage: %w", errRefused)
	}
	return s.Driver.Claim(ctx, p)
}

func (s *Store) refuses(token driver.Token) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.refused) < s.limit {
		s.refused[token] = true
	}
	return s.refused[token]
}

// Down is a store whose claims always fail, with an error that clients must not see.
type Down struct{ driver.Driver }

// Claim implements [driver.Driver].
func (Down) Claim(context.Context, driver.ClaimParams) (driver.ClaimResult, error) {
	return driver.ClaimResult{}, errors.New("idem: dialing sql server: secret host is down")
}

// Conflicting returns a store that rolls back its first transaction, as after a serialization
// failure, and then calls meanwhile.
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
