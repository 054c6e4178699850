package idem

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
)

// ErrInvalidInput is the cause of an [UntilDone] call's [ErrConfig] if its input is too large, or has
// text that it can't store or compare because it isn't UTF-8. The function never began under this key,
// and no retry of the same input can succeed, so ask the client to correct its request.
//
// If the key may belong to a call that began, the error doesn't have this cause.
var ErrInvalidInput = errors.New("idem: the input is invalid")

// invalidInputError makes a cause match [ErrInvalidInput], and keeps its message.
type invalidInputError struct{ cause error }

func (e invalidInputError) Error() string   { return e.cause.Error() }
func (e invalidInputError) Unwrap() []error { return []error{ErrInvalidInput, e.cause} }

// markIfInputIsInvalid adds [ErrInvalidInput] to the error of an UntilDone call, if it applies.
func (w *wrappedFunc[In, Out]) markIfInputIsInvalid(ctx context.Context, key string, c *wrappedCallInfo, err error) {
	e, ok := err.(*Error) //nolint:errorlint // a wrapped error belongs to another call
	if !ok || c.began || e.Err == nil || !errors.Is(e.Reason, ErrConfig) {
		return
	}

	var isInvalid bool
	switch {
	case c.inputErr != nil && errors.Is(e.Err, c.inputErr): // the store has shown that no run began
		_, isTooLarge := errors.AsType[largeInputError](c.inputErr)
		isInvalid = isTooLarge || hasInvalidText(c.input)
	case errors.Is(e.Err, identity.ErrInvalidText): // a fingerprint fails before the store is asked
		isInvalid = hasInvalidText(c.input) && w.isUnused(ctx, key)
	}
	// Only this call has those errors, whereas others may be shared, such as a store's refusal.
	if isInvalid {
		e.Err = invalidInputError{e.Err}
	}
}

// refuseHugeInput returns the error that a call would end with if its input is far too large, before a
// fingerprint takes several times that much memory. It returns nil if it isn't sure.
func (w *wrappedFunc[In, Out]) refuseHugeInput(ctx context.Context, key string, in *In) error {
	const hugeSize, maxDepth = 16 * MaxResumableInput, 6
	if roughSize(reflect.ValueOf(in), maxDepth) < hugeSize {
		return nil
	}
	_, err := w.op.encodeWholeInput(driver.Key{}, in, nil)
	if _, isTooLarge := errors.AsType[largeInputError](err); !isTooLarge || !w.isUnused(ctx, key) {
		return nil
	}
	return &Error{Reason: ErrConfig, Operation: w.op.alias, Key: key, Err: invalidInputError{unstorableInputCause(err)}}
}

// roughSize adds up the lengths of the strings and collections in v, and looks at only the first few
// elements of each slice.
func roughSize(v reflect.Value, depth int) (size int) {
	const maxElements = 4
	if depth == 0 {
		return 0
	}
	switch v.Kind() { //nolint:exhaustive // the others are small
	case reflect.String, reflect.Map:
		return v.Len()
	case reflect.Pointer, reflect.Interface:
		return roughSize(v.Elem(), depth-1)
	case reflect.Slice:
		for i := range min(v.Len(), maxElements) {
			size = max(size, roughSize(v.Index(i), depth-1))
		}
		return v.Len() * max(size, 1)
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() { // another goroutine may be changing a private field
				size += roughSize(field, depth-1)
			}
		}
	}
	return size
}

// isUnused reports whether the store confirms that key has no record.
func (w *wrappedFunc[In, Out]) isUnused(ctx context.Context, key string) bool {
	scopes := make([]KeyOption, len(w.scopes))
	for i, scope := range w.scopes {
		scopes[i] = WithScope(scope)
	}
	_, found, err := w.op.Inspect(ctx, key, scopes...)
	return err == nil && !found
}

// hasInvalidText reports whether text that isn't UTF-8 is all that keeps v from being valid JSON.
func hasInvalidText(v any) bool {
	encodes := func(allowInvalid bool) bool {
		return outcome.Guard(func() error {
			return jsonv2.MarshalWrite(io.Discard, v, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(allowInvalid))
		}) == nil
	}
	return !encodes(false) && encodes(true)
}
