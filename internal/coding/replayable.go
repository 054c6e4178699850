package coding

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/codec"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
)

// Replayable returns the option that stores errors of type E under name.
func Replayable[E error](name string) api.OperationOption {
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
		dropped, err := outcome.Decode(c, data, &e)
		if dropped != "" {
			err = outcome.ErrRenamed
		}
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

// ReplayableSentinel returns the option that stores target as just its name.
func ReplayableSentinel(name string, target error) api.OperationOption {
	r := outcome.Error{Name: name}
	r.Match = func(err error) bool { return failure.Same(target, err) }
	r.Encode = func(codec.Codec, error) ([]byte, error) { return nil, nil }
	r.Decode = func(codec.Codec, []byte) (error, error) { return target, nil }
	r.Check = func(codec.Codec) error {
		if target == nil || !reflect.TypeOf(target).Comparable() {
			return fmt.Errorf("ReplayableSentinel(%q): errors.Is cannot match an error of type %T; "+
				"pass a package-level error variable", name, target)
		}
		return nil
	}
	return registerReplayable(r)
}

// binaryUnmarshalerFor returns an unmarshaler that decodes into *e, or nil if E has no
// UnmarshalBinary method. If E is a pointer type, it allocates the value first, since the method
// would otherwise run on nil.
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
		return errors.New("cannot decode a stored error into an interface type; pass the concrete error type")
	}
	elem := t
	if t.Kind() == reflect.Pointer {
		elem = t.Elem()
	}
	if t.Implements(binaryMarshalerType) {
		if !reflect.PointerTo(elem).Implements(binaryUnmarshalerType) {
			return errors.New("the type has MarshalBinary but no UnmarshalBinary; add that method")
		}
		return nil
	}
	if elem.Kind() == reflect.Struct && elem.NumField() > 0 && !hasExportedField(elem) {
		return errors.New("the error type has no exported fields to store; export them, or implement encoding.BinaryMarshaler")
	}
	if checker, ok := c.(codec.TypeChecker); ok {
		return explainCauseField(elem, checker.CheckType(t))
	}
	return nil
}

// explainCauseField adds a hint to refusal, the codec's reason for rejecting the error type t, if t
// may keep its cause in an untagged field. The codec's own advice is meant for result types.
func explainCauseField(t reflect.Type, refusal error) error {
	if refusal == nil || t.Kind() != reflect.Struct {
		return refusal
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && f.Type == reflect.TypeFor[error]() && f.Tag.Get("json") != "-" {
			return fmt.Errorf("%w; if %s holds the error's cause, tag it `json:\"-\" msgpack:\"-\"`, "+
				"and leave it out of the Error method, because it is nil in a replay", refusal, f.Name)
		}
	}
	return refusal
}

// hasExportedField also counts promoted fields, which codecs store even if the embedded struct is
// unexported.
func hasExportedField(t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}

func registerReplayable(e outcome.Error) api.OperationOption {
	return core.OperationSetting(func(op *core.Operation) error {
		if identity.Blank(e.Name) {
			return errors.New("Replayable: the error's name is blank; choose a name that won't change, because it is stored with each failure")
		}
		for _, other := range op.Format.Errors {
			if other.Name == e.Name || other.Type == e.Type && e.Type != nil {
				return fmt.Errorf("Replayable(%q): an error with this name or type is already registered", e.Name)
			}
		}
		named := e
		named.Name = strings.Clone(e.Name)
		op.Format.Errors = append(op.Format.Errors, named)
		return nil
	})
}
