package idemkv

import (
	"errors"
	"fmt"
	"time"
)

const (
	defaultSkew = time.Second
	maxSkew     = time.Minute // far below driver.FenceMemory, which keeps fences rising

	defaultMaxValueSize = 256 << 10
	minValueSize        = 2 * recordOverhead
)

// Option configures a [Store].
type Option interface{ apply(c *config) error }

type optionFunc func(*config) error

func (f optionFunc) apply(c *config) error { return f(c) }

type config struct {
	clock        func() time.Time
	skew         time.Duration
	maxValueSize int
}

func newConfig(opts []Option) (config, error) {
	c := config{clock: time.Now, skew: defaultSkew, maxValueSize: defaultMaxValueSize}
	for _, o := range opts {
		if o == nil {
			return config{}, errors.New("idemkv: an option must not be nil")
		}
		if err := o.apply(&c); err != nil {
			return config{}, err
		}
	}
	return c, nil
}

// WithClockSkew says by how much the clocks of any two processes that share the store may differ, from 0 to a minute.
// Default: 1 second. Use 0 if all processes run on one machine.
//
// Others wait that much longer for a lease to expire than its owner counts, so the owner's function is cancelled before
// anybody takes over its key. A retention can end that much too early or too late.
//
// If the clocks differ by more, an outdated owner still cannot write, and an AtMostOnce function still does not run twice
// within its retention less the real difference. But a process whose clock is ahead sees leases expire early. It may
// then run an AtLeastOnce function while its first run is still going on, or report an unknown outcome for an AtMostOnce
// function that is still running. If a reconciler or an operator answers that this function has not run, it runs again.
// Fences keep rising unless the clocks differ by [driver.FenceMemory]. A clock that is days ahead deletes records days early.
//
// After a crash, another process may have to wait up to twice d longer until it can claim the key.
func WithClockSkew(d time.Duration) Option {
	return optionFunc(func(c *config) error {
		if d < 0 || d > maxSkew {
			return fmt.Errorf("idemkv: WithClockSkew(%v): use 0 to %v", d, maxSkew)
		}
		c.skew = d
		return nil
	})
}

// WithClock sets the clock that measures leases and retentions, for example one that a test can move. It is called
// concurrently. Default: [time.Now].
func WithClock(now func() time.Time) Option {
	return optionFunc(func(c *config) error {
		if now == nil || now().UnixMicro() <= 0 {
			return errors.New("idemkv: WithClock needs a function that returns a time after 1970")
		}
		c.clock = now
		return nil
	})
}

// WithMaxValueSize sets the size of the largest value that the backend can hold, in bytes. It must be at least 8 KiB.
// Default: 256 KiB, which most stores accept.
//
// An outcome or an input can have 4 KiB less. A larger result is not stored, and its duplicates get idem.ErrResultOmitted.
// A resumable call with a larger input runs, but cannot be resumed, and idem.Later rejects such an input.
func WithMaxValueSize(n int) Option {
	return optionFunc(func(c *config) error {
		if n < minValueSize {
			return fmt.Errorf("idemkv: WithMaxValueSize(%d): use %d or more", n, minValueSize)
		}
		c.maxValueSize = n
		return nil
	})
}
