package settle

import (
	"context"
	"errors"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// storeStepOutcome is like storeOutcome for the step that idem.AtStep named.
func (t *target) storeStepOutcome(ctx context.Context, o core.Outcome, replace bool) error {
	found := steprecord.Settlement{Name: *t.step, IsFailure: o.Err != nil, Replace: replace}
	return t.record.ResolveStep(ctx, found, func(step driver.Key) ([]byte, error) {
		return t.encodeStepOutcome(step, o)
	})
}

// encodeStepOutcome refuses an outcome that can't be stored whole, because the function would
// continue without it.
func (t *target) encodeStepOutcome(step driver.Key, o core.Outcome) ([]byte, error) {
	f := &t.Op.Format
	switch {
	case o.Err == nil && o.Value == nil:
		return nil, errors.New("AtStep requires Succeeded, or Failed with an error; if the step had no effect, pass NotRun without AtStep")
	case o.Err != nil && !f.Knows(o.Err):
		return nil, errors.New("Failed: the function wouldn't recognize this error; pass one that is registered with Replayable or ReplayableSentinel")
	case o.Err != nil:
		stored, _, err := f.StepFailure(step, t.Config.Codecs.Write, o.Err, false)
		return stored, err
	}

	resultType, err := t.Op.ResultType(reflect.TypeOf(o.Value), t.Config)
	if err != nil {
		return nil, err
	}
	value := reflect.New(reflect.TypeOf(o.Value))
	value.Elem().Set(reflect.ValueOf(o.Value))
	stored, whole, err := f.Result(step, resultType, value.Interface())
	if !whole && err == nil {
		err = errors.New("the value passed to Succeeded exceeds WithMaxResultSize or the store's limit")
	}
	return stored, err
}
