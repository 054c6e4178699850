package idem

import (
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// Guarantee decides what happens if a process dies after its function has run, for example after it
// has charged a card, and before the outcome is stored. Not every driver supports every guarantee.
type Guarantee = driver.Guarantee

const (
	// AtLeastOnce runs the function under a lease and stores its outcome. If the process dies
	// before the outcome is stored, the next call runs the function again after the lease has
	// expired. So the function must be safe to run twice.
	AtLeastOnce = driver.AtLeastOnce
	// AtMostOnce does not run the function again if it may have had its effect. If the process
	// dies, or if the function panics or returns an error that is not [KindDomain], such as a
	// timeout, calls return [ErrOutcomeUnknown] until somebody records the outcome with
	// [Operation.Resolve].
	AtMostOnce = driver.AtMostOnce
	// ExactlyOnce commits the claim, the function's writes and the outcome in one database
	// transaction. With drivers/sql, the function gets the transaction from idemsql.Tx. If the
	// process dies before the commit, the database rolls all of it back, and the next call runs the
	// function. After a deadlock, the function runs again within the same call. Effects outside the
	// transaction are not rolled back, even if they are writes to the same database. Package
	// [github.com/idem-go/idem/drivers/sql] has an example.
	//
	// idem retries serialization failures, deadlocks and lock timeouts: for up to 10 seconds before
	// the function has started, and afterwards by running the whole transaction up to 10 times in all.
	// Then the call returns [ErrStore], which wraps the last error. In a transaction that idem begins,
	// the function sees everything that was committed before the call. Until the database notices that
	// a process has died, duplicates get [ErrInProgress]. An ExactlyOnce call inside a function of
	// another guarantee begins its own transaction.
	//
	// If the function commits the transaction and then succeeds, idem stores the result and reports
	// [NoticeTransaction]. If it commits and then fails, the outcome is unknown. The outcome is also
	// unknown if the function continues to write after the database has rolled back a transaction that
	// was passed to Join. idem misses that mistake if the process dies, if the connection or the
	// transaction is closed, if the last write was rolled back too, and on SQLite if that write has
	// changed no row.
	ExactlyOnce = driver.ExactlyOnce
)

// FailureKind is the kind of a failure of a function. It decides whether the failure is stored; see
// [FailurePolicy]. A [ClassifierFunc] returns it.
type FailureKind = driver.FailureKind

const (
	// KindUnknown means that the classifier does not know the error. Then the next classifier is
	// asked.
	KindUnknown = driver.KindUnknown
	// KindDomain is a permanent failure, such as "card declined": another run would fail in the
	// same way.
	KindDomain = driver.KindDomain
	// KindInfrastructure is a transient failure, such as a timeout: another run may succeed.
	KindInfrastructure = driver.KindInfrastructure
	// KindBug is a mistake in the program, such as a panic.
	KindBug = driver.KindBug
)

// FailurePolicy decides what happens to the key when the function of an AtLeastOnce operation
// fails. Set it with [WithFailurePolicy].
//
// Under the other guarantees, the behaviour is fixed. An ExactlyOnce operation rolls back after any
// failure, and the next call runs the function. An AtMostOnce operation stores a failure of
// [KindDomain]; after any other failure, the outcome of the key is unknown.
type FailurePolicy uint8

const (
	// PolicyCache stores a failure of [KindDomain] and replays it. After any other failure it
	// releases the key, and the next call runs the function. It is the default.
	PolicyCache = FailurePolicy(engine.PolicyCache)
	// PolicyRelease releases the key after any failure, and the next call runs the function. Use it
	// for messages and events that are delivered again after a failure.
	PolicyRelease = FailurePolicy(engine.PolicyRelease)
	// PolicyHold does not run the function again after a failure, or after its process has died.
	// Calls return [ErrOutcomeUnknown] until somebody records the outcome with [Operation.Resolve].
	PolicyHold = FailurePolicy(engine.PolicyHold)
)

// String returns the policy's name.
func (p FailurePolicy) String() string {
	switch p {
	case PolicyCache:
		return "PolicyCache"
	case PolicyRelease:
		return "PolicyRelease"
	case PolicyHold:
		return "PolicyHold"
	default:
		return "FailurePolicy(" + strconv.Itoa(int(p)) + ")"
	}
}

// WithFailurePolicy sets what happens to the key when the function fails. Only AtLeastOnce
// operations accept it. Default: [DefaultFailurePolicy].
func WithFailurePolicy(p FailurePolicy) Option {
	return settingOption(func(s *settings, op *Operation) error {
		switch {
		case op.guarantee != AtLeastOnce:
			return fmt.Errorf("WithFailurePolicy is for AtLeastOnce, and this operation is %v: leave the option out", op.guarantee)
		case p < PolicyCache || p > PolicyHold:
			return fmt.Errorf("%v is not a policy: use PolicyCache, PolicyRelease or PolicyHold", p)
		case p == PolicyHold && !op.caps.Guarantees.Has(AtMostOnce):
			return fmt.Errorf("PolicyHold needs a driver that supports AtMostOnce, and %s does not: use another policy or another driver", op.caps.Name)
		}
		s.Policy = engine.Policy(p)
		return nil
	})
}
