package outcome

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/value/shape"
)

// A decline is a failure that an operator recorded under the name of a registered error. Its payload
// begins with an entry that holds the error's fields as JSON, or nothing if the operator gave none.
//
// Earlier releases skip that entry, which keeps them from restoring an error with misread fields. They
// replay only the message for a call, and stop at a step. A decline without fields also has a sentinel's
// usual entry, which they do restore.

// declineEntryName is blank, so no registered error has it. It's stored.
const declineEntryName = " "

// DeclineFromOperator returns the stored form of a failure that wraps the registered error with this
// name. fields is empty for a sentinel.
func DeclineFromOperator(name, text string, fields []byte) []byte {
	data := appendEntry(envelope.AppendHeader(nil, envelope.Failure, operatorResultCodec, name, text), declineEntryName, fields)
	if len(fields) == 0 {
		data = appendEntry(data, name, nil)
	}
	return envelope.Close(data)
}

// DeclineFields returns the JSON that an operator entered for a decline's error, and reports whether o
// is a decline.
func DeclineFields(o *envelope.Outcome) (fields []byte, isDecline bool) {
	return ErrorData(o, declineEntryName)
}

// ErrorData returns the encoding of the error with this name in a stored failure.
func ErrorData(o *envelope.Outcome, name string) (data []byte, found bool) {
	if o.Kind != envelope.Failure {
		return nil, false
	}
	for stored, data := range storedErrors(o.Payload) {
		if stored == name {
			return data, true
		}
	}
	return nil, false
}

// DecodeDecline restores a decline's error. It fails rather than return an error that has other data
// than the operator meant, because a program may act on a field such as Retryable.
func (f *Format) DecodeDecline(name string, fields []byte) (restored, err error) {
	i := slices.IndexFunc(f.Errors, func(e Error) bool { return e.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("the operation has no registered error that matches %q", name)
	}

	err = Guard(func() (err error) {
		if restored, err = f.decodeFields(&f.Errors[i], fields); err == nil {
			_ = restored.Error() // a panic here would otherwise reach the caller
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot restore the registered error %q: %w", name, err)
	}
	return restored, nil
}

func (f *Format) decodeFields(e *Error, fields []byte) (restored, err error) {
	var binaryForm []byte
	switch {
	case e.Type == nil && len(fields) > 0:
		return nil, errors.New("it is a sentinel, which has no fields")
	case e.Type == nil:
		return e.Decode(codec.JSON(), nil)
	case len(fields) == 0 && (BaseType(e.Type).Kind() != reflect.Struct || BaseType(e.Type).NumField() > 0):
		return nil, fmt.Errorf("it has the type %v, whose fields were not recorded", e.Type)
	case len(fields) == 0:
		fields = []byte("{}")
	case e.Type.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) && BaseType(e.Type).Kind() == reflect.Struct &&
		fields[0] == '"' && json.Unmarshal(fields, &binaryForm) == nil:
		return e.Decode(codec.JSON(), binaryForm)
	}

	if field, found := f.fieldBeyondJSON(e.Type); found {
		return nil, fmt.Errorf("JSON cannot set the unexported field %s of %v", field.Name, e.Type)
	}
	value := reflect.New(e.Type)
	if err := DecodeFromOperator(fields, value.Interface()); err != nil {
		return nil, err
	}
	restored, _ = reflect.TypeAssert[error](value.Elem())
	return restored, checkNestedFieldsGiven(fields, value.Elem())
}

// fieldBeyondJSON finds a field that only the error type's own encoding, such as MarshalBinary, restores.
func (f *Format) fieldBeyondJSON(errorType reflect.Type) (field reflect.StructField, found bool) {
	decodesItself := func(t reflect.Type) bool {
		if BaseType(t) != BaseType(errorType) {
			return shape.Marshals(t)
		}
		return reflect.PointerTo(BaseType(t)).Implements(reflect.TypeFor[json.Unmarshaler]())
	}
	_, field, found = f.findField(codec.MessagePack(), errorType, fieldSearch{match: isHiddenData, skip: decodesItself})
	return field, found
}

// checkNestedFieldsGiven applies [CheckAllFieldsGiven] to v, and to the structs inside it.
func checkNestedFieldsGiven(entered []byte, v reflect.Value) error {
	var members map[string]json.RawMessage
	var items []json.RawMessage
	var problems []error
	switch v.Kind() {
	case reflect.Pointer:
		return checkNestedFieldsGiven(entered, v.Elem())
	case reflect.Slice, reflect.Array:
		_ = json.Unmarshal(entered, &items) // any other value has none
		for i := range min(v.Len(), len(items)) {
			problems = append(problems, checkNestedFieldsGiven(items[i], v.Index(i)))
		}
	case reflect.Map:
		_ = json.Unmarshal(entered, &members)
		for name, member := range members {
			if key, ok := decodeAdminKey(name, v.Type().Key()); ok {
				problems = append(problems, checkNestedFieldsGiven(member, v.MapIndex(key)))
			}
		}
	case reflect.Struct:
		if json.Unmarshal(entered, &members) != nil {
			return nil //nolint:nilerr // the type decoded itself from a single value, as a time does
		}
		problems = append(problems, CheckAllFieldsGiven(entered, v.Interface()))
		for name, member := range members {
			problems = append(problems, checkNestedFieldsGiven(member, fieldNamed(v, name)))
		}
	default:
	}
	return errors.Join(problems...)
}
