// Package coding converts a program's results, failures, and inputs to their stored form and back, with an
// operation's codecs. It tells the program about anything that a stored copy lacks. Package outcome defines
// the bytes.
package coding

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
)

// Coder converts the outcomes of one key between Go values and their stored form.
type Coder struct {
	*core.Reporter

	ResultType *outcome.Type       // nil for an operator's action, which has no function
	Adapter    core.OutcomeAdapter // set by WithOutcomeAdapter
}

// EncodeResultOrFailure returns the bytes to store for a run's outcome. It can't fail, because the
// function may already have taken effect. If the value can't be encoded, it stores only that the
// function succeeded or failed, which still keeps duplicates from running.
func (c Coder) EncodeResultOrFailure(key driver.Key, value any, failure error, omitDetails bool) (stored []byte) {
	f := &c.Op.Format
	var omissions []outcome.Omission
	var err error
	switch {
	case failure != nil && c.Parent != nil:
		stored, omissions, err = f.StepFailure(key, c.Config.Codecs.Write, failure, omitDetails)
	case failure != nil:
		stored, omissions, err = f.Failure(key, c.Config.Codecs.Write, failure, omitDetails)
	case omitDetails:
		logResultTooLarge(c.Reporter)
		return f.Omitted(key)
	default:
		var whole bool
		stored, whole, err = EncodeResult(c.Reporter, key, c.ResultType, value)
		if !whole && err == nil {
			logResultTooLarge(c.Reporter)
		}
	}
	reportOmissions(c.Reporter, omissions)
	if err != nil {
		lost := "the result cannot be encoded, so the success is stored without it"
		if failure != nil {
			lost = "the error cannot be encoded, so the failure is stored without it"
		}
		c.Notify(context.Background(), engine.Notice{Kind: engine.NoticeNotRecorded, Err: fmt.Errorf("%s: %w", lost, err)})
	}
	return stored
}

// CheckAndAdaptOutcome validates an outcome from an operator or a reconciler, and converts it to
// the type that the key's transport stores (see idem.OutcomeAdapter).
func (c Coder) CheckAndAdaptOutcome(key driver.Key, o core.Outcome) (core.Outcome, error) {
	switch {
	case o.Action != driver.ResolveCompleted:
		return o, errors.New("the outcome is empty; use Succeeded, Failed, or NotRun")
	case o.Err != nil && core.ClassifyNestedCallError(o.Err) != driver.KindUnknown:
		return o, fmt.Errorf("Failed: cannot record one of idem's own errors as the outcome (find out how the function ended, "+
			"and record that instead): %w", o.Err)
	case o.Err == nil && o.Value == nil:
		return o, errors.New("Failed: the error must not be nil; pass the function's error, or use Succeeded")
	}

	result, err := c.adaptOutcome(key, o)
	if result != nil {
		o = core.Succeeded(result)
	}
	return o, err
}

// adaptOutcome runs the key's idem.OutcomeAdapter, if it has one. A nil result means that o stays as
// it is.
func (c Coder) adaptOutcome(key driver.Key, o core.Outcome) (result any, err error) {
	adapter := c.Op.Functions.OfKey(key).OutcomeAdapter
	if adapter == nil {
		adapter = c.Adapter
	}
	if adapter != nil {
		err = outcome.Guard(func() (err error) {
			result, err = adapter(o.Value, o.Err)
			return err
		})
	}
	return result, err
}

// EncodeOutcome encodes an outcome from an operator or a reconciler. If the result type is known,
// pass it as want, so that a value of the wrong type is rejected now instead of making every
// duplicate fail later.
func (c Coder) EncodeOutcome(key driver.Key, o core.Outcome, want *outcome.Type) ([]byte, error) {
	if o.Err != nil {
		return c.EncodeResultOrFailure(key, nil, o.Err, false), nil //nolint:nilerr // the failure is what is stored
	}

	t := reflect.TypeOf(o.Value)
	found, err := c.Op.ResultType(t, c.Config)
	if err != nil {
		return nil, err
	}
	if want != nil && !want.Has(found.Name) {
		return nil, fmt.Errorf("Succeeded was passed a value of type %s, but the call returns %s", found.Name, want.Name)
	}

	value := reflect.New(t)
	value.Elem().Set(reflect.ValueOf(o.Value))
	stored, whole, err := EncodeResult(c.Reporter, key, found, value.Interface())
	if !whole && err == nil {
		c.Notify(context.Background(), engine.Notice{Kind: engine.NoticeNotRecorded, Err: errOutcomeTooLarge})
	}
	return stored, err
}

var errOutcomeTooLarge = errors.New("the value passed to Succeeded exceeds WithMaxResultSize or the store's limit, " +
	"so only the success is stored; retries receive ErrResultOmitted")
