// Package outage provides a store that fails at first, for the tests of the transports.
package outage

import (
	"context"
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
