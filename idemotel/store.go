package idemotel

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/idem-go/idem/driver"
)

// Store wraps d in a driver that reports the duration of each Claim, Complete, Release, Renew, and
// Transact request. A transaction's duration excludes the function that runs inside it.
func (t *Telemetry) Store(d driver.Driver) driver.Driver {
	if d == nil {
		return nil // idem.New returns an error for a nil driver
	}
	return &measuredStore{Driver: d, requestDuration: t.requestDuration, name: d.Capabilities().Name}
}

// measuredStore measures the requests to a driver. Optional interfaces other than
// [driver.Transactor] are found through Unwrap.
type measuredStore struct {
	driver.Driver

	requestDuration metric.Float64Histogram
	name            string
}

var _ driver.Transactor = (*measuredStore)(nil)

// Unwrap returns the underlying driver.
func (s *measuredStore) Unwrap() driver.Driver { return s.Driver }

// Claim implements [driver.Driver].
func (s *measuredStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	began := time.Now()
	res, err := s.Driver.Claim(ctx, p)
	s.recordRequestDuration(ctx, "claim", time.Since(began), err)
	return res, err
}

// Complete implements [driver.Driver].
func (s *measuredStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	began := time.Now()
	res, err := s.Driver.Complete(ctx, p)
	s.recordRequestDuration(ctx, "complete", time.Since(began), err)
	return res, err
}

// Release implements [driver.Driver].
func (s *measuredStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	began := time.Now()
	res, err := s.Driver.Release(ctx, p)
	s.recordRequestDuration(ctx, "release", time.Since(began), err)
	return res, err
}

// Renew implements [driver.Driver].
func (s *measuredStore) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	began := time.Now()
	res, err := s.Driver.Renew(ctx, p)
	s.recordRequestDuration(ctx, "renew", time.Since(began), err)
	return res, err
}

// Transact implements [driver.Transactor].
func (s *measuredStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	below, ok := driver.As[driver.Transactor](s.Driver)
	if !ok {
		return driver.TransactResult{}, errors.ErrUnsupported
	}
	var (
		inside  time.Duration // the time spent in fn
		failure error         // fn's error, which doesn't count as a store error
	)
	began := time.Now()
	res, err := below.Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (done driver.CompleteParams, err error) {
		called := time.Now()
		done, err = fn(ctx, claim)
		inside, failure = time.Since(called), err
		return done, err
	})
	took := time.Since(began) - inside
	if failure != nil {
		s.recordRequestDuration(ctx, "transact", took, nil)
	} else {
		s.recordRequestDuration(ctx, "transact", took, err)
	}
	return res, err
}

// recordRequestDuration reports how long a request took, along with the type of any store error.
func (s *measuredStore) recordRequestDuration(ctx context.Context, request string, took time.Duration, err error) {
	attributes := []attribute.KeyValue{storeKey.String(s.name), storeRequestKey.String(request)}
	if err != nil {
		attributes = append(attributes, storeErrorType(err))
	}
	s.requestDuration.Record(ctx, took.Seconds(), metric.WithAttributeSet(attribute.NewSet(attributes...)))
}

// storeErrorTypes lists the error.type attribute for each known driver error.
var storeErrorTypes = []struct {
	err  error
	name string
}{
	{driver.ErrLost, "lease_lost"},
	{driver.ErrBusy, "busy"},
	{driver.ErrConflict, "conflict"},
	{driver.ErrTooLarge, "too_large"},
	{driver.ErrUnknown, "no_reply"},
}

// storeErrorType returns the error.type attribute for a driver's error.
func storeErrorType(err error) attribute.KeyValue {
	for _, f := range storeErrorTypes {
		if errors.Is(err, f.err) {
			return errorTypeKey.String(f.name)
		}
	}
	return errorTypeOf(err)
}
