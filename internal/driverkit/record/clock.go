package record

import (
	"math"
	"time"

	"github.com/idem-go/idem/driver"
)

// Time is a moment on the store's clock, counted in that clock's units since 1970.
type Time int64

// Span is a duration in units of the store's clock.
type Span int64

const (
	// Never is a time that no clock reaches.
	Never Time = math.MaxInt64
	// Forever is [driver.RetainForever] as a Span.
	Forever Span = math.MaxInt64
)

// Add returns t + s, or [Never] if the sum would overflow.
func (t Time) Add(s Span) Time {
	if s == Forever || s > 0 && t > Never-Time(s) {
		return Never
	}
	return t + Time(s)
}

// Clock is a reading of the store's clock. Records use the same unit, so a driver can store their
// numbers without converting them.
type Clock struct {
	Now  Time
	Unit time.Duration // above 0, and the same for all records of a store

	// Tick is the step by which the clock advances, as a multiple of Unit, or 0. If it's set, a
	// time counts as reached only once the clock shows a later one, so that a lease that started
	// late in a tick isn't cut short.
	Tick time.Duration
}

// Span converts a duration to the clock's units, rounding up.
func (c Clock) Span(d time.Duration) Span {
	if c.Unit == time.Nanosecond { // spares the memory driver the divisions
		return Span(max(d, 0))
	}
	d = driver.RoundUp(d, max(c.Unit, c.Tick))
	if d == driver.RetainForever {
		return Forever
	}
	return Span(max(d, 0)) / Span(c.Unit)
}

// Duration converts a span to a [time.Duration].
func (c Clock) Duration(s Span) time.Duration { return c.Between(0, Time(s)) }

// Date converts t to a [time.Time] in UTC.
func (c Clock) Date(t Time) time.Time { return time.Unix(0, int64(t)*int64(c.Unit)).UTC() }

// TimeOf converts a date to the clock's units, rounding up. It returns 0 for the zero date.
func (c Clock) TimeOf(date time.Time) Time {
	if date.IsZero() {
		return 0
	}
	return Time((date.UnixNano() + int64(c.Unit) - 1) / int64(c.Unit))
}

// Between returns the duration from one time to another. It returns 0 if to is the earlier one, and
// [driver.RetainForever] if to is [Never] or too far away.
func (c Clock) Between(from, to Time) time.Duration {
	units := int64(to - from)
	switch {
	case to == Never:
		return driver.RetainForever
	case to <= from:
		return 0
	case c.Unit != time.Nanosecond && units > math.MaxInt64/int64(c.Unit):
		return driver.RetainForever
	}
	return time.Duration(units * int64(c.Unit))
}

// Reached reports whether the clock has reached t, allowing for Tick.
func (c Clock) Reached(t Time) bool { return c.Now > t || c.Now == t && c.Tick == 0 }

// Left returns the time remaining until t, or 0 once t is reached.
func (c Clock) Left(t Time) time.Duration {
	if c.Reached(t) {
		return 0
	}
	return max(c.Between(c.Now, t), c.Tick)
}

// after returns the time that is d from now.
func (c Clock) after(d time.Duration) Time { return c.Now.Add(c.Span(d)) }

// leaseEnd returns the end of a lease that starts now. It never returns [Never], even for the
// longest lease.
func (c Clock) leaseEnd(lease time.Duration) Time {
	return c.after(min(lease, driver.RetainForever-time.Second))
}

// minFence returns the lowest fence that a claim can receive now, which is the current time in µs.
func (c Clock) minFence() int64 { return int64(c.Now) * int64(c.Unit) / int64(time.Microsecond) }

// Age returns the time since a generation started. This works because a generation's number is a
// fence, and fences follow the clock.
func (c Clock) Age(generation int64) time.Duration {
	return c.Between(Time(generation*int64(time.Microsecond)/int64(c.Unit)), c.Now)
}
