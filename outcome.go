package idem

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/outcome"
)

// Outcome says what you found out about a key with an unknown outcome. [Succeeded], [Failed] and
// [NotRun] return one. Pass it to [Operation.Resolve], or return it from a [ReconcileFunc].
type Outcome struct {
	action driver.ResolveAction
	value  any
	err    error
}

// Succeeded says that the function ran and returned v. Duplicates get v, so it must have the type
// that the calls of [Execute] return. If the key is used with [Do], pass nil. For a key of
// package idemgrpc, idemconnect or idemmcp, pass what the handler returns.
func Succeeded(v any) Outcome {
	if v == nil {
		v = struct{}{}
	}
	return Outcome{action: driver.ResolveCompleted, value: v}
}

// Failed says that the function ran and failed with err. Duplicates get the failure as a
// [*ReplayedError].
func Failed(err error) Outcome { return Outcome{action: driver.ResolveCompleted, err: err} }

// NotRun says that the function did not run, or that it had no effect. The next call runs it.
func NotRun() Outcome { return Outcome{action: driver.ResolveNotRun} }

// checkAndAdaptOutcome returns an error if o is not a valid result or failure. Otherwise it returns o in the form in which the
// key's function returns it; see [OutcomeAdapter].
func (c *call) checkAndAdaptOutcome(key driver.Key, o Outcome) (Outcome, error) {
	switch {
	case o.action != driver.ResolveCompleted:
		return o, errors.New("the outcome is empty: use Succeeded, Failed or NotRun")
	case o.err != nil && classifyNestedCallError(o.err) != KindUnknown:
		return o, fmt.Errorf("Failed: this error of idem says nothing about how the function ended: find that out, and record it: %w", o.err)
	case o.err == nil && o.value == nil:
		return o, errors.New("Failed(nil): pass the error of the function, or use Succeeded")
	}

	result, err := c.adaptOutcome(key, o)
	if result != nil {
		o = Succeeded(result)
	}
	return o, err
}

// encodeOutcome returns the stored form of a checked outcome. want is the type that calls of the key
// return, or nil if that is not known.
func (c *call) encodeOutcome(key driver.Key, o Outcome, want *outcome.Type) ([]byte, error) {
	if o.err != nil {
		return c.encodeResultOrFailure(key, nil, o.err, false), nil //nolint:nilerr // the failure is what is stored
	}

	t := reflect.TypeOf(o.value)
	found, err := c.op.resultType(t, c.settings)
	if err != nil {
		return nil, err
	}
	if want != nil && !want.Has(found.Name) {
		return nil, fmt.Errorf("Succeeded has a value of type %s, but the call returns a %s", found.Name, want.Name)
	}

	value := reflect.New(t)
	value.Elem().Set(reflect.ValueOf(o.value))
	stored, whole, err := c.op.outcomeFormat.Result(key, c.settings.codec, found, value.Interface())
	if whole {
		c.reportUnstoredField(key, found, value.Interface(), stored)
	} else if err == nil {
		c.Notify(context.Background(), engine.Notice{Kind: engine.NoticeNotRecorded, Err: errOutcomeTooLarge})
	}
	return stored, err
}

var errOutcomeTooLarge = errors.New("the value of Succeeded is larger than WithMaxResultSize or the store allows, " +
	"so only the success is stored, and duplicates get ErrResultOmitted")
