package idemclient

import (
	"errors"
	"fmt"
	"net/textproto"
	"time"
)

// The defaults of the options.
const (
	DefaultKeyHeader      = "Idempotency-Key"
	DefaultReplayed       = "Idempotency-Replayed"
	DefaultMaxTries       = 5
	DefaultMaxElapsedTime = 2 * time.Minute
	DefaultMaxRetryAfter  = time.Minute
	DefaultFirstBackOff   = 200 * time.Millisecond
	DefaultMaxBackOff     = 10 * time.Second
	DefaultMaxBody        = 1 << 20 // bytes
)

// Option configures a [Transport].
type Option interface{ apply(c *config) error }

type optionFunc func(*config) error

func (f optionFunc) apply(c *config) error { return f(c) }

type config struct {
	keyHeader, replayedHeader string
	maxTries                  uint
	maxElapsed                time.Duration
	maxRetryAfter             time.Duration
	firstBackOff              time.Duration
	maxBackOff                time.Duration
	maxBody                   int64
}

func newConfig(opts []Option) (config, error) {
	c := config{
		keyHeader:      DefaultKeyHeader,
		replayedHeader: DefaultReplayed,
		maxTries:       DefaultMaxTries,
		maxElapsed:     DefaultMaxElapsedTime,
		maxRetryAfter:  DefaultMaxRetryAfter,
		firstBackOff:   DefaultFirstBackOff,
		maxBackOff:     DefaultMaxBackOff,
		maxBody:        DefaultMaxBody,
	}
	for _, o := range opts {
		if o == nil {
			return c, errors.New("idemclient: an option must not be nil")
		}
		if err := o.apply(&c); err != nil {
			return c, fmt.Errorf("idemclient: %w", err)
		}
	}
	return c, nil
}

// WithHeaderNames sets the names of two headers: the one that carries the key, and the one that
// marks a stored response. Default: [DefaultKeyHeader], [DefaultReplayed].
func WithHeaderNames(key, replayed string) Option {
	return optionFunc(func(c *config) error {
		if key == "" || replayed == "" {
			return errors.New("WithHeaderNames: a header needs a name")
		}
		c.keyHeader, c.replayedHeader = textproto.CanonicalMIMEHeaderKey(key), textproto.CanonicalMIMEHeaderKey(replayed)
		return nil
	})
}

// WithMaxTries sets how many times a request is sent at most, including the first time. A response
// with the status 409 and Retry-After means that the request is in progress. Tries that get this
// response do not count; [WithMaxElapsedTime] limits them. Default: [DefaultMaxTries].
func WithMaxTries(n uint) Option {
	return optionFunc(func(c *config) error {
		if n == 0 {
			return errors.New("WithMaxTries(0): give 1 or more, because a request is sent at least once")
		}
		c.maxTries = n
		return nil
	})
}

// WithMaxElapsedTime sets how long a request is repeated, counted from the first try. If the next
// try would begin after this limit, the transport returns the last response or error at once. This
// option does not limit how long a try takes; the context of the request does. Default:
// [DefaultMaxElapsedTime].
func WithMaxElapsedTime(d time.Duration) Option {
	return optionFunc(func(c *config) error {
		c.maxElapsed = d
		return checkDuration("WithMaxElapsedTime", d)
	})
}

// WithMaxRetryAfter sets the longest Retry-After that the transport waits for. If Retry-After is
// longer, the transport returns the response at once. Default: [DefaultMaxRetryAfter].
func WithMaxRetryAfter(d time.Duration) Option {
	return optionFunc(func(c *config) error {
		c.maxRetryAfter = d
		return checkDuration("WithMaxRetryAfter", d)
	})
}

// WithBackOff sets how long the transport waits between two tries if Retry-After is missing or 0.
// The waits grow from the first argument up to the second, and are randomised. Default:
// [DefaultFirstBackOff], [DefaultMaxBackOff].
func WithBackOff(first, longest time.Duration) Option {
	return optionFunc(func(c *config) error {
		if longest < first {
			return fmt.Errorf("WithBackOff(%v, %v): the longest wait is shorter than the first", first, longest)
		}
		c.firstBackOff, c.maxBackOff = first, longest
		return checkDuration("WithBackOff", first)
	})
}

// WithMaxBody sets how many bytes of a body without GetBody are copied, so that the request can
// be repeated. 0 means that no body is copied. Default: [DefaultMaxBody].
func WithMaxBody(n int64) Option {
	return optionFunc(func(c *config) error {
		if n < 0 {
			return fmt.Errorf("WithMaxBody(%d): give a number of bytes, or 0 to copy none", n)
		}
		c.maxBody = n
		return nil
	})
}

// checkDuration refuses durations below a millisecond, which are usually a forgotten unit: 30
// means 30 ns.
func checkDuration(option string, d time.Duration) error {
	if d < time.Millisecond {
		return fmt.Errorf("%s(%v): give at least a millisecond; write 30*time.Second, not 30", option, d)
	}
	return nil
}
