package idemredis

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// The defaults of [WithPrefix] and [WithMaxOutcome].
const (
	DefaultPrefix = "idem:"
	// DefaultMaxOutcome is the largest outcome, in bytes, that fits into a Redis string together with the rest of the
	// record. See https://redis.io/docs/latest/develop/data-types/strings/#limits.
	DefaultMaxOutcome = 512<<20 - headerSize - math.MaxUint16
)

// Option configures a [Store].
type Option interface{ apply(c *config) error }

type config struct {
	prefix        string
	maxOutcome    int
	acceptedRisks map[Risk]bool
	passiveHooks  bool

	waitReplicas int           // how many replicas must confirm a claim
	waitAOF      bool          // the claim must be in the append-only file of the master
	waitTimeout  time.Duration // how long a claim waits for both
}

// confirmsClaims reports whether a claim has to be confirmed.
func (c *config) confirmsClaims() bool { return c.waitReplicas > 0 || c.waitAOF }

type optionFunc func(c *config) error

func (f optionFunc) apply(c *config) error { return f(c) }

func configure(opts []Option) (config, error) {
	c := config{prefix: DefaultPrefix, maxOutcome: DefaultMaxOutcome, acceptedRisks: map[Risk]bool{}}
	for _, o := range opts {
		if o == nil {
			return c, errors.New("idemredis: an option must not be nil")
		}
		if err := o.apply(&c); err != nil {
			return c, err
		}
	}
	return c, nil
}

// WithPrefix sets the prefix of the Redis keys of all records. The rest of a Redis key is "LENGTH:SCOPE:ID", where
// LENGTH is the length of the scope in bytes. The prefix must not be empty, because it separates the records from
// other keys. Default: [DefaultPrefix].
//
// In a cluster, the text in the first pair of braces of a Redis key selects the node. If that pair is empty, as with
// the prefix "idem:{}", the whole key selects it. Such a prefix spreads the records over all nodes, even if there are
// braces in your keys. A prefix with text in braces puts all records on one node.
//
// The scope is the name of the operation, combined with any values that the call passes to idem.WithScope.
func WithPrefix(prefix string) Option {
	return optionFunc(func(c *config) error {
		if prefix == "" {
			return errors.New("idemredis: WithPrefix: the prefix must not be empty: leave the option out to use the default")
		}
		c.prefix = prefix
		return nil
	})
}

// WithPassiveHooks promises that no hook or wrapper of the client chooses a server, a database or a prefix by a value of the
// context, as those for tracing do not. Concurrent calls then share answers, and with go-redis pipelines. A hook sees a shared
// pipeline with a context that has no values. Default: they share nothing once a hook has read a value.
func WithPassiveHooks() Option {
	return optionFunc(func(c *config) error {
		c.passiveHooks = true
		return nil
	})
}

// WithMaxOutcome limits the size of outcomes to n bytes. For a larger one, the store returns [driver.ErrTooLarge]. n
// must be between 1 and [DefaultMaxOutcome], which is the default.
//
// Lower n if the server's proto-max-bulk-len is below the default. Also lower n if large outcomes delay other
// clients: the server copies the whole record in a script, and does nothing else in the meantime.
func WithMaxOutcome(n int) Option {
	return optionFunc(func(c *config) error {
		if n < 1 || n > DefaultMaxOutcome {
			return fmt.Errorf("idemredis: WithMaxOutcome(%d): use 1 to %d bytes", n, DefaultMaxOutcome)
		}
		c.maxOutcome = n
		return nil
	})
}

// WithWaitReplicas makes each granted claim wait until n replicas have confirmed it
// (https://redis.io/docs/latest/commands/wait/). If that takes longer than the timeout, the store releases the claim
// and returns [driver.ErrBusy], and the function does not run. n must be at least 1, and the timeout at least 1 ms.
// Default: claims do not wait for replicas.
//
// Set n to the number of replicas that can be promoted. Otherwise a failover can lose the claim. The option costs one
// more round trip for each granted claim, and a connection that no other call uses in that time.
func WithWaitReplicas(n int, timeout time.Duration) Option {
	return optionFunc(func(c *config) error {
		if n < 1 {
			return fmt.Errorf("idemredis: WithWaitReplicas(%d): use 1 or more, or leave the option out", n)
		}
		c.waitReplicas = n
		return c.raiseWaitTimeout(timeout)
	})
}

// WithWaitAOF makes each granted claim wait until it is in the append-only file on the master's disk
// (https://redis.io/docs/latest/commands/waitaof/). It needs Redis 7.2 or newer, or Valkey. If the wait takes longer
// than the timeout, the store releases the claim and returns [driver.ErrBusy], and the function does not run. The
// timeout must be at least 1 ms. If [WithWaitReplicas] is also set, the longer timeout applies to both. Default: claims
// do not wait for the disk.
//
// The option is for servers with appendfsync everysec, which can lose the writes of the last second. Each function then
// starts up to a second later, so allow a few seconds. With appendfsync no, every claim times out.
//
// The option costs one more round trip for each granted claim, and nothing for a replay.
func WithWaitAOF(timeout time.Duration) Option {
	return optionFunc(func(c *config) error {
		c.waitAOF = true
		return c.raiseWaitTimeout(timeout)
	})
}

// raiseWaitTimeout raises the timeout that WAIT and WAITAOF share. It refuses less than a millisecond, because Redis counts in
// milliseconds and treats 0 as no timeout.
func (c *config) raiseWaitTimeout(timeout time.Duration) error {
	if timeout < time.Millisecond {
		return fmt.Errorf("idemredis: the timeout for the confirmation of a claim is %v: use 1 ms or more", timeout)
	}
	c.waitTimeout = max(c.waitTimeout, timeout)
	return nil
}

// Risk identifies a way in which the server can lose records. [Store.Verify] reports it as an error for AtMostOnce,
// unless it is accepted with [WithAcceptedRisk]. If [WithWaitReplicas] waits for some of the replicas but not for all,
// Verify reports [RiskFailover] only as a warning.
type Risk uint8

// The risks that [WithAcceptedRisk] can accept.
const (
	// RiskLostWrites means that the server may lose or evict records that it has acknowledged. Then the function of an
	// AtMostOnce operation may run again.
	RiskLostWrites Risk = 1
	// RiskFailover means that a failover may promote a replica that does not have the latest claims. Then the function
	// of an AtMostOnce operation may run again.
	RiskFailover Risk = 2
)

// WithAcceptedRisk makes [Store.Verify] return a warning instead of an error for the risk r. Default: no risk is
// accepted.
func WithAcceptedRisk(r Risk) Option {
	return optionFunc(func(c *config) error {
		if r != RiskLostWrites && r != RiskFailover {
			return fmt.Errorf("idemredis: WithAcceptedRisk(%d): use RiskLostWrites or RiskFailover", r)
		}
		c.acceptedRisks[r] = true
		return nil
	})
}
