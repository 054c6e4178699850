package wrap

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"reflect"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/settle"
)

// markIfInputIsInvalid adds idem.ErrInvalidInput to the error of an UntilDone call, if it applies.
func (w *Func[In, Out]) markIfInputIsInvalid(ctx context.Context, key string, c *call.Wrapped, err error) {
	e, ok := err.(*api.Error) //nolint:errorlint // a wrapped error belongs to another call
	if !ok || c.Began || e.Err == nil || !errors.Is(e.Reason, api.ErrConfig) {
		return
	}

	var isInvalid bool
	switch {
	case c.InputErr != nil && errors.Is(e.Err, c.InputErr): // the store has shown that no run began
		isInvalid = api.IsLargeInput(c.InputErr) || hasInvalidText(c.Input)
	case errors.Is(e.Err, identity.ErrInvalidText): // a fingerprint fails before the store is asked
		isInvalid = hasInvalidText(c.Input) && w.isUnused(ctx, key)
	}
	// Only this call has those errors, whereas others may be shared, such as a store's refusal.
	if isInvalid {
		e.Err = api.InvalidInput(e.Err)
	}
}

// refuseHugeInput returns the error that a call would end with if its input is far too large, before a
// fingerprint takes several times that much memory. It returns nil if it isn't sure.
func (w *Func[In, Out]) refuseHugeInput(ctx context.Context, key string, in *In) error {
	const hugeSize, maxDepth = 16 * coding.MaxInput, 6
	if roughSize(reflect.ValueOf(in), maxDepth) < hugeSize {
		return nil
	}
	_, err := coding.EncodeWholeInput(w.op, driver.Key{}, in, nil)
	if !api.IsLargeInput(err) || !w.isUnused(ctx, key) {
		return nil
	}
	return &api.Error{Reason: api.ErrConfig, Operation: w.op.Alias, Key: key, Err: api.InvalidInput(call.UnstorableInputCause(err))}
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
func (w *Func[In, Out]) isUnused(ctx context.Context, key string) bool {
	scopes := make([]api.KeyOption, len(w.scopes))
	for i, scope := range w.scopes {
		scopes[i] = api.Scope(scope)
	}
	_, found, err := settle.Inspect(ctx, w.op, key, scopes...)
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
