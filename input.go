package idem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// reportLostInput notifies the observer if the input of the running call could not be stored.
func (c *call) reportLostInput(ctx context.Context) {
	if err := c.wrap.notStored; err != nil {
		run := engine.FromContext(ctx)
		err = fmt.Errorf("the input of the call is not stored, so Resume cannot finish the call if the process dies: %w", err)
		c.Notify(ctx, engine.Notice{Kind: engine.NoticeNotResumed, Fence: run.Fence, Attempt: run.Attempt, Err: err})
	}
}

// encodeInput returns the stored form of the input with the saved values of ctx, or nil if it cannot be stored.
func (c *call) encodeInput(ctx context.Context, key driver.Key) []byte {
	input := c.wrap.input
	t, err := c.op.resultType(reflect.TypeOf(input).Elem(), &c.op.defaults)
	if err == nil {
		t = t.WithValues(c.settings.saved.saveFrom(ctx))
		var stored []byte
		var whole bool
		stored, whole, err = c.op.format.Result(inputKey(key), c.op.defaults.codec, t, input)
		if whole && len(stored) <= MaxResumableInput {
			c.reportLoss(inputKey(key), t, input, stored)
			return stored
		}
	}
	if err == nil {
		err = fmt.Errorf("it is larger than %d bytes, or than WithMaxResultSize or the store allows", MaxResumableInput)
	}
	c.wrap.notStored = err
	return nil
}

// AdoptInput implements [engine.Task].
func (c *call) AdoptInput(key driver.Key, stored []byte, sameRequest bool) error {
	own := reflect.ValueOf(c.wrap.input).Elem()
	first := reflect.New(own.Type())
	err := outcome.Guard(func() error {
		_, err := c.op.decodeInput(key, stored, first.Interface()) // the call has the values of its own caller
		return err
	})
	if err != nil {
		e := c.fail(ErrInProgress, err)
		e.Detail = "the key has an unfinished call, which is left to a process that can read its input"
		return e
	}

	switch differs := outcome.Guard(func() error { return c.op.compareInputs(first.Interface(), c.wrap.input) }); {
	case differs == nil:
	case sameRequest:
		own.Set(first.Elem())
	default:
		e := c.mismatch()
		e.Detail = "the key has an unfinished call with another input: " + e.Detail
		return e
	}
	c.wrap.notStored = nil
	return nil
}

var errInputsDiffer = errors.New("the inputs differ")

// compareInputs returns nil if own would equal first, a decoded input, after it was stored. Both are pointers.
func (op *Operation) compareInputs(first, own any) error {
	codec := op.defaults.codec
	encoded, err := codec.Append(nil, own)
	if err != nil {
		return err
	}
	if other, err := codec.Append(nil, first); err == nil && bytes.Equal(encoded, other) {
		return nil
	}

	// A codec need not write the entries of a map in the same order each time.
	decoded := reflect.New(reflect.TypeOf(own).Elem()).Interface()
	if err := codec.Decode(encoded, decoded); err != nil {
		return err
	}
	if !reflect.DeepEqual(first, decoded) {
		return errInputsDiffer
	}
	return nil
}

// decodeInput decodes an input that encodeInput has returned, and returns the values that were saved with it. It returns
// an error if the type of in cannot hold all of the input, or if the operation cannot restore the values.
func (op *Operation) decodeInput(key driver.Key, stored []byte, in any) (values map[string]string, err error) {
	t, err := op.resultType(reflect.TypeOf(in).Elem(), &op.defaults)
	if err != nil {
		return nil, err
	}
	plain, err := op.format.Open(inputKey(key), stored)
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
	if len(values) > 0 && op.defaults.saved == nil {
		return nil, errors.New("it has saved values of its caller's context: add WithResumeValues")
	}

	codec, _, err := op.defaults.readerOf(&o, t)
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

// inputKey returns the key that transforms get for an input. It differs from the key that they get for the outcome, so
// that an encrypted input cannot be passed off as an outcome.
func inputKey(k driver.Key) driver.Key {
	return driver.Key{Scope: identity.JoinScope(k.Scope, "input"), ID: k.ID}
}
