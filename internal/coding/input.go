package coding

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// MaxInput limits the stored form of a resumable call's or job's input.
const MaxInput = 64 << 10

const largeInputHint = "store the data yourself and pass its ID"

// EncodeWholeInput returns an error unless a later run can read everything that input points to.
func EncodeWholeInput(op *core.Operation, key driver.Key, input any, values map[string]string) ([]byte, error) {
	inputType := reflect.TypeOf(input).Elem()
	t, err := op.ResultType(inputType, &op.Defaults)
	if err != nil {
		return nil, err
	}

	stored, whole, loss, err := op.Format.ResultAndLoss(inputKeyForTransforms(key), t.WithValues(values), input)
	switch {
	case err != nil:
		return nil, err
	case !whole:
		return nil, api.LargeInput("input exceeds WithMaxResultSize or the store's limit; raise that limit, or " + largeInputHint)
	case len(stored) > MaxInput:
		return nil, api.LargeInput(fmt.Sprintf("input exceeds the limit of %d bytes; "+largeInputHint, MaxInput))
	case loss.Undecodable:
		return nil, fmt.Errorf("%s, or if another program decodes the input, %s", describeLoss(loss, inputType), AcceptLossHint(inputType))
	case loss.Path != "":
		return nil, errors.New(describeLoss(loss, inputType))
	case len(op.Format.Unchecked) > 0 && t.FailsCheckWhole(input):
		return nil, fmt.Errorf("%v changes when it's decoded, so Resume would refuse it even with WithUncheckedType; "+
			"copy what you need into a type of your own", outcome.BaseType(inputType))
	}
	return stored, nil
}

// DecodeInput reverses encodeInput. It fails if the input type can no longer hold everything that
// was stored, or the operation can't restore the saved context values, because running the function
// with only part of its input could do the wrong thing.
func DecodeInput(op *core.Operation, key driver.Key, stored []byte, in any) (values map[string]string, err error) {
	t, err := op.ResultType(reflect.TypeOf(in).Elem(), &op.Defaults)
	if err != nil {
		return nil, err
	}
	plain, err := op.Format.Open(inputKeyForTransforms(key), stored)
	if err != nil {
		return nil, err
	}
	o, err := envelope.Parse(plain)
	if err != nil {
		return nil, err
	}
	o.Name, values, err = outcome.CutValues(&o)
	if err != nil {
		return nil, err
	}
	if len(values) > 0 && op.Defaults.ResumeValues == nil {
		return nil, errors.New("the input has saved context values, but the operation cannot restore them; add WithResumeValues")
	}

	codec, err := codecForResult(&op.Defaults, &o, t)
	if err != nil {
		return nil, err
	}
	if err := codec.Decode(o.Payload, in); err != nil {
		return nil, err
	}
	again, err := codec.Append(nil, in)
	if err != nil {
		return nil, err
	}
	return values, outcome.CheckWhole(o.Codec, o.Payload, again)
}

// inputKeyForTransforms gives an input a different key from its outcome. Encryption is bound to
// this key, so an encrypted input can't be passed off as an outcome.
func inputKeyForTransforms(k driver.Key) driver.Key {
	return driver.Key{Scope: identity.JoinScope(k.Scope, "input"), ID: k.ID}
}

var errInputsDiffer = errors.New("this call's input differs from the stored input")

// CompareInputs returns nil if a retry's input equals the stored one. Both are pointers. It
// compares them as they would be stored, so that fields the codec drops don't count as a
// difference.
func CompareInputs(op *core.Operation, first, own any) error {
	t, err := op.ResultType(reflect.TypeOf(own).Elem(), &op.Defaults)
	if err != nil {
		return err
	}
	codec := t.Codec
	encoded, err := codec.Append(nil, own)
	if err != nil {
		return err
	}
	// Earlier releases stored a nullable string's "" as null, so its retry must still match that.
	if other, err := codec.Append(nil, first); err == nil && outcome.SameData(codec.Name(), encoded, other) {
		return nil
	}

	// Different bytes don't prove that the inputs differ, because a codec may write a map's entries
	// in any order.
	decoded := reflect.New(reflect.TypeOf(own).Elem()).Interface()
	if err := codec.Decode(encoded, decoded); err != nil {
		return err
	}
	if !reflect.DeepEqual(first, decoded) {
		return errInputsDiffer
	}
	return nil
}
