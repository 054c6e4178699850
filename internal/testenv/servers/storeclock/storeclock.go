// Package storeclock moves the clock that one store sees on a shared server, for
// conformance.Harness.Advance. A server's own clock can't be set, so each kind of server has a way
// to add an offset to what the driver reads. The drivers don't know about it.
package storeclock

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// longestSleep is the limit up to which a clock waits in real time. The cases with such short
// durations check when the server reads its clock, which an offset would hide.
const longestSleep = 5 * time.Second

// Clock is the clock of one store. It's safe for concurrent use.
type Clock struct {
	aheadMillis atomic.Int64
	moved       func(tb testing.TB, by time.Duration) // tells the server; may be nil
}

// ahead returns how far the clock is ahead of the server's, in whole milliseconds.
func (c *Clock) ahead() time.Duration { return time.Duration(c.aheadMillis.Load()) * time.Millisecond }

// Clocks holds the clock of each running case. The zero value is ready for use.
type Clocks struct{ byTest sync.Map }

// New returns a clock for the case of tb. [Clock.Rewriting] makes a database follow it.
func (cs *Clocks) New(tb testing.TB) *Clock {
	c := new(Clock)
	cs.byTest.Store(tb.Name(), c)
	tb.Cleanup(func() { cs.byTest.Delete(tb.Name()) })
	return c
}

// Advance moves the clock of tb's case forward by at least d.
func (cs *Clocks) Advance(tb testing.TB, d time.Duration) {
	tb.Helper()
	if d <= longestSleep {
		time.Sleep(d)
		return
	}

	found, _ := cs.byTest.Load(tb.Name())
	c, ok := found.(*Clock)
	if !ok {
		tb.Fatalf("storeclock: %s has no clock: create one in Harness.Open", tb.Name())
	}
	c.advance(tb, d)
}

// CatchUp moves the clock forward to the given time, unless it's already past that time.
func (c *Clock) CatchUp(tb testing.TB, to time.Time) {
	tb.Helper()
	if behind := time.Until(to) - c.ahead(); behind > 0 {
		c.advance(tb, behind)
	}
}

func (c *Clock) advance(tb testing.TB, d time.Duration) {
	tb.Helper()
	by := (d + time.Millisecond - 1).Truncate(time.Millisecond)
	c.aheadMillis.Add(by.Milliseconds())
	if c.moved != nil {
		c.moved(tb, by)
	}
}
