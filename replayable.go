package idem

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
)

// Replayable stores errors of type E so that they can be decoded, even in another process. A
// duplicate gets the failure as a [*ReplayedError], in which [errors.As] finds the E. Without this
// option, a duplicate gets only the text of a failure. The option also makes every error of type E
// permanent ([KindDomain]), even if it wraps a timeout, unless a classifier says otherwise.
//
// If E has the method MarshalBinary (see [encoding.BinaryMarshaler]), that method encodes the
// error, and E needs UnmarshalBinary too. Otherwise the codec of the operation stores the exported
// fields. If the decoded error would have a different text, only the text is stored.
//
// The name is stored with each error. Do not change it: a duplicate gets only the text of an error
// whose name the program does not know.
//
// A duplicate also gets only the text if the stored error cannot be decoded. A field that was
// renamed is read as zero, and that is not logged: keep its stored name with a tag. Of a failure
// that is larger than [WithMaxResultSize], only the beginning of its text is stored.
func Replayable[E error](name string) OperationOption {
	r := outcome.Error{Name: name, Type: reflect.TypeFor[E]()}
	r.Match = func(err error) bool {
		_, ok := err.(E) //nolint:errorlint // Match is called for each wrapped error
		return ok
	}
	r.Encode = func(c codec.Codec, err error) ([]byte, error) {
		e := err.(E) //nolint:errorlint,forcetypeassert // Match has returned true
		if m, ok := any(e).(encoding.BinaryMarshaler); ok {
			return m.MarshalBinary()
		}
		return c.Append(nil, &e)
	}
	r.Decode = func(c codec.Codec, data []byte) (error, error) {
		var e E
		if u := binaryUnmarshalerFor(&e); u != nil {
			err := u.UnmarshalBinary(data)
			return e, err
		}
		err := c.Decode(data, &e)
		return e, err
	}
	r.Check = func(c codec.Codec) error {
		if err := checkReplayable(c, r.Type); err != nil {
			return fmt.Errorf("%s: %w", "Replayable["+r.Type.String()+"]", err)
		}
		return nil
	}
	return registerReplayable(r)
}

// ReplayableSentinel stores the error variable target so that duplicates can recognise it, even in
// another process. A duplicate gets the failure as a [*ReplayedError], in which [errors.Is] finds
// target. The option also makes target permanent ([KindDomain]), unless a classifier says
// otherwise. The name is stored; do not change it.
func ReplayableSentinel(name string, target error) OperationOption {
	r := outcome.Error{Name: name}
	r.Match = func(err error) bool {
		return reflect.TypeOf(err).Comparable() && err == target //nolint:errorlint // Match is called for each wrapped error
	}
	r.Encode = func(codec.Codec, error) ([]byte, error) { return nil, nil }
	r.Decode = func(codec.Codec, []byte) (error, error) { return target, nil }
	r.Check = func(codec.Codec) error {
		if target == nil || !reflect.TypeOf(target).Comparable() {
			return fmt.Errorf("ReplayableSentinel(%q): %T is not an error that errors.Is can find: pass an error variable of a package", name, target)
		}
		return nil
	}
	return registerReplayable(r)
}

// WithoutErrorText keeps the texts of failures out of the store, for example because they contain
// personal data. A duplicate then gets a failure without its text. The failure wraps only the
// errors that the operation names with [Replayable] or [ReplayableSentinel]. The fields of those
// errors are still stored. The option does not change the log: for example, the line "outcome unknown"
// has the whole text of the error. Default: texts are stored.
func WithoutErrorText() OperationOption {
	return operationOnlyOption(func(op *Operation) error { op.outcomeFormat.HideText = true; return nil })
}

// binaryUnmarshalerFor returns an unmarshaler that decodes into *e, or nil if the type has no method UnmarshalBinary. If E is a
// pointer type with this method, binaryUnmarshalerFor first sets *e to a new value.
func binaryUnmarshalerFor[E error](e *E) encoding.BinaryUnmarshaler {
	v := reflect.ValueOf(e).Elem()
	if v.Kind() != reflect.Pointer {
		u, _ := any(e).(encoding.BinaryUnmarshaler)
		return u
	}
	made := reflect.New(v.Type().Elem())
	u, ok := reflect.TypeAssert[encoding.BinaryUnmarshaler](made)
	if ok {
		v.Set(made)
	}
	return u
}

var (
	binaryMarshalerType   = reflect.TypeFor[encoding.BinaryMarshaler]()
	binaryUnmarshalerType = reflect.TypeFor[encoding.BinaryUnmarshaler]()
)

func checkReplayable(c codec.Codec, t reflect.Type) error {
	if t.Kind() == reflect.Interface {
		return errors.New("an interface cannot be decoded: pass the type of the errors")
	}
	elem := t
	if t.Kind() == reflect.Pointer {
		elem = t.Elem()
	}
	if t.Implements(binaryMarshalerType) {
		if !reflect.PointerTo(elem).Implements(binaryUnmarshalerType) {
			return errors.New("the type has MarshalBinary but no UnmarshalBinary: add that method")
		}
		return nil
	}
	if elem.Kind() == reflect.Struct && elem.NumField() > 0 && !hasExportedField(elem) {
		return errors.New("none of its fields is exported: export them, or implement encoding.BinaryMarshaler")
	}
	if checker, ok := c.(codec.TypeChecker); ok {
		return checker.CheckType(t)
	}
	return nil
}

func hasExportedField(t reflect.Type) bool {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.IsExported() {
			return true
		}
	}
	return false
}

// registerReplayable returns the option that makes the operation store errors as e describes.
func registerReplayable(e outcome.Error) OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		if op.guarantee == ExactlyOnce {
			return errors.New("Replayable: an ExactlyOnce operation stores no failures, because they roll it back: return the failure as a part of the result")
		}
		if identity.Blank(e.Name) {
			return errors.New("Replayable: the name is blank: pass a name that you will not change, because it is stored")
		}
		for _, other := range op.outcomeFormat.Errors {
			if other.Name == e.Name || other.Type == e.Type && e.Type != nil {
				return fmt.Errorf("Replayable(%q): another error of the operation has this name or type: leave one out", e.Name)
			}
		}
		named := e
		named.Name = strings.Clone(e.Name)
		op.outcomeFormat.Errors = append(op.outcomeFormat.Errors, named)
		return nil
	})
}
