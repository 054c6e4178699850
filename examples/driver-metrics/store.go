// Package metered wraps any idem driver to time its requests. Copy it to start your own wrapper. For
// OpenTelemetry, use idemotel's Store instead.
package metered

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
)

// Store reports each claim and completion to Observe, which may be called concurrently.
type Store struct {
	driver.Driver

	Observe func(request string, took time.Duration, err error)
}

// Unwrap lets idem find the driver's optional interfaces. Without it, any driver would be only basic.
func (s *Store) Unwrap() driver.Driver { return s.Driver }

// Claim passes on its parameters and result whole, so that a field from a later release isn't lost.
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	began := time.Now()
	res, err := s.Driver.Claim(ctx, p)
	s.Observe("claim", time.Since(began), err)
	return res, err
}

// Complete implements [driver.Driver].
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	began := time.Now()
	res, err := s.Driver.Complete(ctx, p)
	s.Observe("complete", time.Since(began), err)
	return res, err
}
