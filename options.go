package idem

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/engine"
)

// OperationOption is an option of [NewOperation].
type OperationOption interface{ operationOption() }

// WrapOption is an option of [Wrap] and [WrapBatch].
type WrapOption interface{ wrapOption() }

// ExecuteOption is an option of one call of [Execute], [ExecuteResult] or [Do]. Pass it to [Wrap]
// to set it for all calls of the wrapped function.
type ExecuteOption interface {
	WrapOption
	executeOption()
}

// Option is an option of operations and of calls. In [NewOperation] it sets a default. In a call it
// overrides that default.
type Option interface {
	OperationOption
	ExecuteOption
}

// KeyOption selects the record of a key. Calls take it, and so do [Operation.Inspect],
// [Operation.Resolve] and [Operation.Forget].
type KeyOption interface {
	ExecuteOption
	keyOption()
}

// The type of an option decides which functions accept it. operationSetting, an [OperationOption],
// is in operationoptions.go.
type (
	settingOption func(s *settings, op *Operation) error // an Option
	onOption      struct{ op *Operation }                // an ExecuteOption
	scopeOption   string                                 // this and the next type are KeyOptions
	fenceOption   int64
)

func (settingOption) operationOption() {}
func (settingOption) wrapOption()      {}
func (settingOption) executeOption()   {}
func (Alias) wrapOption()              {}
func (Alias) executeOption()           {}
func (onOption) wrapOption()           {}
func (onOption) executeOption()        {}
func (scopeOption) wrapOption()        {}
func (scopeOption) executeOption()     {}
func (scopeOption) keyOption()         {}
func (fenceOption) wrapOption()        {}
func (fenceOption) executeOption()     {}
func (fenceOption) keyOption()         {}

// On selects the operation of the call. Use either On or an [Alias]: a call with both returns
// [ErrConfig].
func On(op *Operation) ExecuteOption { return onOption{op} }

// WithScope puts the key in a namespace, for example one per customer: the same key in two scopes
// identifies two different requests. If WithScope is given more than once, the scopes are nested in
// that order. s must not be empty. Default: no scope.
func WithScope(s string) KeyOption { return scopeOption(s) }

// IfFence makes [Operation.Resolve] and [Operation.Forget] change the record only if it still has
// the fence n. Take n from [Operation.Inspect]: this keeps you from overwriting a run that began
// after you inspected the record. [Execute] refuses this option. Default: the fence that the record
// has now.
//
// A run keeps its fence when it stores its outcome. Forget notices such an outcome only if this
// operation has recently inspected the record; [IfUnchanged] always does.
func IfFence(n int64) KeyOption { return fenceOption(n) }

// WithLeaseTTL sets how long a lease lasts unless it is renewed, at least 1 ms. While the function
// runs, idem renews the lease each time a third of it has passed. If the process dies, the lease
// ends after at most d. Then the next call runs the function, or the outcome is unknown; see
// [Guarantee]. (drivers/memory needs no renewal, because its records end with the process.)
// ExactlyOnce operations have no lease and refuse this option. Default: [DefaultLeaseTTL].
func WithLeaseTTL(d time.Duration) Option {
	return leaseOption("WithLeaseTTL", d, func(s *settings) { s.LeaseTTL = d })
}

// WithMaxLease sets how long a function may run. After d, idem stops renewing the lease and cancels
// the context of the function, so that a function that hangs does not block its key for ever.
// ExactlyOnce operations have no lease and refuse this option. Default: [DefaultMaxLease].
func WithMaxLease(d time.Duration) Option {
	return leaseOption("WithMaxLease", d, func(s *settings) { s.MaxLease = d })
}

func leaseOption(name string, d time.Duration, set func(*settings)) Option {
	return durationOption(name, d, func(s *settings, op *Operation) error {
		if op.guarantee == ExactlyOnce {
			return fmt.Errorf("%s: an ExactlyOnce operation has no lease: leave the option out", name)
		}
		if d == RetainForever {
			return fmt.Errorf("%s: a lease must end: use a shorter duration", name)
		}
		set(s)
		return nil
	})
}

// WithRetention sets how long an outcome is stored, so that duplicates get it. After that, a call
// with the same key runs the function again. So d must be longer than the longest time after which
// a request may be repeated. [RetainForever] keeps outcomes for ever. Default: [DefaultRetention];
// under AtMostOnce [RetainForever].
//
// Under AtMostOnce, an unknown outcome expires too, after d or [StepRetention], whichever is
// longer. This period starts when the function fails, or when the lease of a dead process expires.
// After that, the next call runs the function again.
func WithRetention(d time.Duration) Option {
	return durationOption("WithRetention", d, func(s *settings, _ *Operation) error { s.Retention = d; return nil })
}

// WithFailureRetention is like [WithRetention], for stored failures. ExactlyOnce operations store
// no failures and refuse this option. Default: the same as WithRetention.
func WithFailureRetention(d time.Duration) Option {
	return durationOption("WithFailureRetention", d, func(s *settings, op *Operation) error {
		if op.guarantee == ExactlyOnce {
			return errors.New("WithFailureRetention: an ExactlyOnce operation stores no failures: leave the option out")
		}
		s.FailureRetention = d
		return nil
	})
}

// WithWait sets how long a call waits for the outcome if another call is running the key. After
// that it returns [ErrInProgress], or [ErrOutcomeUnknown] under AtMostOnce. Default: [DefaultWait],
// which does not wait.
func WithWait(d time.Duration) Option {
	if d == 0 {
		return settingOption(func(s *settings, _ *Operation) error { s.Wait = 0; return nil })
	}
	return durationOption("WithWait", d, func(s *settings, _ *Operation) error { s.Wait = d; return nil })
}

// WithoutCancel lets the function continue after the context of its caller has ended, for example
// because a client has disconnected. The outcome is stored, and the client gets it when it repeats
// the request. The context of the function is still cancelled if the lease is lost or the
// [WithMaxLease] limit is reached. If the function needs a shorter time limit, set one inside it.
// [Operation.Drain] waits for functions that run with this option. ExactlyOnce operations refuse
// this option: their effect is rolled back if the function is cancelled, and an open transaction
// would block others.
//
// Default: the context of the function ends with that of the caller. A charge that is interrupted
// in this way may have moved the money. Under AtLeastOnce, the next call repeats it. Under
// AtMostOnce, its outcome is unknown.
func WithoutCancel() Option {
	return settingOption(func(s *settings, op *Operation) error {
		if op.guarantee == ExactlyOnce {
			return errors.New("WithoutCancel: an ExactlyOnce operation is rolled back if it is cancelled: leave the option out")
		}
		s.WithoutCancel = true
		return nil
	})
}

// durationOption returns an option that checks the duration before it calls set.
func durationOption(name string, d time.Duration, set settingOption) Option {
	return settingOption(func(s *settings, op *Operation) error {
		if err := checkDuration(name, d); err != nil {
			return err
		}
		return set(s, op)
	})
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

// WithCodec sets the codecs for results. The first codec encodes new results. Any further codecs
// only decode results that are already stored. Results stored with a codec of package codec can
// always be read. Default: codec.MessagePack().
func WithCodec(write codec.Codec, read ...codec.Codec) Option {
	return settingOption(func(s *settings, _ *Operation) error {
		for _, c := range append([]codec.Codec{write}, read...) {
			if c == nil {
				return errIfNil("WithCodec", true)
			}
			if c.Name() == "" {
				return fmt.Errorf("WithCodec: the codec %T has no name: its method Name must return one that no other codec uses", c)
			}
		}
		s.codec, s.readers, s.ownCodec = write, slices.Clone(read), false
		return nil
	})
}

// WithFailOpen runs the function even if the store fails, for example because it does not answer
// within 5 seconds or a table is missing. The function then runs without protection: duplicates can
// run too, and no outcome is stored. Only AtLeastOnce operations accept this option. Default: off;
// the call returns [ErrStore], and the function does not run.
func WithFailOpen() Option {
	return settingOption(func(s *settings, op *Operation) error {
		if op.guarantee != AtLeastOnce {
			return fmt.Errorf("WithFailOpen is for AtLeastOnce, because %v cannot be upheld without the store: leave the option out", op.guarantee)
		}
		s.FailOpen = true
		return nil
	})
}

// cloneStrings returns a copy of list that shares no bytes with it.
func cloneStrings(list []string) []string {
	clone := make([]string, len(list))
	for i, s := range list {
		clone[i] = strings.Clone(s)
	}
	return clone
}

func errIfNil(option string, isNil bool) error {
	if isNil {
		return fmt.Errorf("%s: the argument must not be nil", option)
	}
	return nil
}
