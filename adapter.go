package idem

import (
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/outcome"
)

// OutcomeAdapter is for transports that store the answers of handlers in a type of their own. It
// gets the argument of [Succeeded] or of [Failed], and returns the result that the transport would
// have stored. It returns an error if the handler cannot have given that answer, and nil, nil to
// leave the outcome as it is.
//
// A call also passes a stored failure to the adapter, as a [*ReplayedError], and a result that an
// operator has entered, as an [encoding/json.RawMessage].
type OutcomeAdapter func(value any, failure error) (result any, err error)

type adapterOption OutcomeAdapter

func (adapterOption) wrapOption()    {}
func (adapterOption) executeOption() {}
func (adapterOption) keyOption()     {}

// WithOutcomeAdapter sets the adapter for a key whose scope has none; see [AdaptOutcomes]. Default:
// outcomes are stored as they are given.
func WithOutcomeAdapter(f OutcomeAdapter) KeyOption { return adapterOption(f) }

// AdaptOutcomes sets the adapter for all keys of op whose first scope has the given name. It returns
// [ErrConfig] if an argument is nil.
func AdaptOutcomes(op *Operation, scope string, f OutcomeAdapter) error {
	if !op.built() || f == nil {
		return configError("", "AdaptOutcomes needs an operation that was made by NewOperation, and an adapter")
	}
	op.expect(scope, expectation{adapter: f})
	return nil
}

// adapt returns the result that the adapter of the key makes of o, or nil if o stays as it is.
func (c *call) adapt(key driver.Key, o Outcome) (result any, err error) {
	adapter := c.op.expectations.of(key).adapter
	if adapter == nil {
		adapter = c.adapter
	}
	if adapter != nil {
		err = outcome.Guard(func() (err error) {
			result, err = adapter(o.value, o.err)
			return err
		})
	}
	return result, err
}

// replayAdapted sets the result of w to what the adapter makes of a stored outcome. If that is not a
// result of the call's type, it calls unadapted instead.
func (c *call) replayAdapted(w work, key driver.Key, o Outcome, unadapted func() error) error {
	result, err := c.adapt(key, o)
	if err != nil {
		return c.fail(ErrUnreadable, err)
	}
	if reflect.TypeOf(result) != w.resultType() {
		return unadapted()
	}
	reflect.ValueOf(w.result()).Elem().Set(reflect.ValueOf(result))
	return nil
}
