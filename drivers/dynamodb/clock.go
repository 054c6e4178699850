package idemdynamodb

import (
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

const (
	clockUnit = time.Microsecond // for all stored times and durations, except the TTL

	defaultClockSkew = time.Second
	maxClockSkew     = time.Minute // far below driver.FenceMemory, which keeps fences rising
)

// epoch is a clock set to time zero, when nothing has expired. It's used to convert units, and for
// rules that must not depend on the time.
var epoch = record.Clock{Unit: clockUnit}

func (s *Store) now() record.Clock {
	return record.Clock{Now: record.Time(s.clock().UnixMicro()), Unit: clockUnit}
}

// clockFor moves c forward to the item's last write, as far as the skew allows. This keeps time
// from running backward for a record that's written by processes with different clocks.
func (s *Store) clockFor(it *item, c record.Clock) record.Clock {
	latest := s.now().Now.Add(c.Span(s.skew))
	c.Now = max(c.Now, min(it.writtenAt, latest))
	return c
}

// withSkew returns the lease to store, which outlasts the requested lease even for a process whose
// clock is ahead.
func (s *Store) withSkew(lease time.Duration) time.Duration {
	return min(lease, driver.RetainForever-s.skew) + s.skew
}

// withoutSkew returns the part of a stored lease that its owner can rely on.
func (s *Store) withoutSkew(left time.Duration) time.Duration {
	return max(left-driver.RoundUp(s.skew, clockUnit), 0)
}
