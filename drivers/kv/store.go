package idemkv

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// Store is a driver that keeps its records in a [Backend]. It's safe for concurrent use and doesn't
// need to be closed.
type Store struct {
	config
	traitsHolder

	backend      timeLimitedBackend
	claims       claimCache
	spareEntries spareEntries
	sweeper      sweeper

	probedRevisionKind atomic.Pointer[revisionKind] // nil until the backend is probed
}

type traitsHolder = traits.Holder

var (
	_ driver.Driver          = (*Store)(nil)
	_ driver.Inspector       = (*Store)(nil)
	_ driver.Lister          = (*Store)(nil)
	_ driver.StepKeeper      = (*Store)(nil)
	_ driver.BegunStepKeeper = (*Store)(nil)
	_ driver.Resumer         = (*Store)(nil)
	_ driver.Resolver        = (*Store)(nil)
	_ driver.Purger          = (*Store)(nil)
	_ driver.Verifier        = (*Store)(nil)
)

// New returns a driver that keeps its records in the backend, or an error if the backend is nil or
// an option is invalid. It doesn't contact the backend.
//
// Share one Store among all the operations in a process. Using several on one backend is safe, but
// each runs its own sweeps, and a registry can't detect that their operations may share records.
func New(backend Backend, opts ...Option) (*Store, error) {
	if backend == nil {
		return nil, errors.New("idemkv: backend must not be nil")
	}
	c, err := newConfig(opts)
	if err != nil {
		return nil, err
	}

	s := &Store{config: c, backend: timeLimitedBackend{backend}}
	s.sweeper.log = new(traits.Log)
	s.traitsHolder = traits.NewHolder(traits.Traits{Log: s.sweeper.log})
	s.sweeper.lastStart = s.now().Now
	s.sweeper.scrubCursors = make(map[string]string)
	return s, nil
}

// Capabilities implements [driver.Driver].
func (s *Store) Capabilities() driver.Capabilities {
	return driver.Capabilities{
		Contract:         driver.ContractVersion,
		Name:             "kv",
		Guarantees:       driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce),
		Shared:           true,
		MaxOutcome:       s.maxPayload(),
		ClockPrecision:   clockUnit,
		ApplicationClock: true,
		MaxClockSkew:     s.skew,
		Features: driver.FeatureTombstone | driver.FeatureReconcile | driver.FeatureCorrect | driver.FeatureNotBegun |
			driver.FeatureFirstInput | driver.FeatureErase | driver.FeatureCount | driver.FeatureDueAt | driver.FeatureOnlyNew,
	}
}

// clockUnit is the unit of all stored times and durations.
const clockUnit = time.Microsecond

// now reads the wall clock, because the monotonic clock wouldn't notice that the machine was
// suspended.
func (s *Store) now() record.Clock {
	return record.Clock{Now: record.Time(s.clock().UnixMicro()), Unit: clockUnit}
}

// toClockSpan converts a duration to clockUnit.
func toClockSpan(d time.Duration) record.Span { return record.Clock{Unit: clockUnit}.Span(d) }

// maxPayload returns the size limit for an outcome or input.
func (s *Store) maxPayload() int { return s.maxValueSize - recordOverhead }

// checkSize returns an error that wraps [driver.ErrTooLarge] if a record cannot hold the outcome or
// the input.
func (s *Store) checkSize(payload []byte) error {
	if len(payload) > s.maxPayload() {
		return errs.Wrapf(driver.ErrTooLarge, "outcome or input is too large (%d bytes, limit %d); store less, or raise idemkv.WithMaxValueSize",
			len(payload), s.maxPayload())
	}
	return nil
}

func checkLimit(limit int) error {
	if limit < 1 {
		return errs.Wrapf(driver.ErrInvalid, "invalid Limit %d; must be at least 1", limit)
	}
	return nil
}
