package identity

import (
	"encoding/json"
	"reflect"
	"unicode/utf8"

	"github.com/idem-go/idem/internal/canonical"
	"github.com/idem-go/idem/internal/shape"
)

// hidesInvalidText reports whether doc, the JSON of v, may stand for text that isn't valid UTF-8.
//
// encoding/json writes the escape \ufffd in place of an invalid byte, which makes different texts equal. The escape is harmless
// only inside a [json.RawMessage], whose author wrote it. Any escape that can't be traced to one counts as invalid text, including
// those that a MarshalJSON method returns.
func hidesInvalidText(v reflect.Value, doc []byte) bool {
	switch {
	case !canonical.HidesText(doc):
		return false
	case !v.IsValid():
		return true
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		_, err := canonical.Append(nil, doc)
		return err != nil
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return hidesInvalidText(v.Elem(), doc)
	case shape.Promoted(v.Type(), "MarshalJSON") && v.NumField() == 1:
		return hidesInvalidText(shape.Field(v, []int{0}), doc)
	case marshalMethod(v.Type(), true) != "":
		return true
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		return elementsHideInvalidText(v, doc)
	case v.Kind() == reflect.Struct, v.Kind() == reflect.Map:
		return membersHideInvalidText(v, doc)
	}
	return true
}

// elementsHideInvalidText is [hidesInvalidText] for a slice or an array.
func elementsHideInvalidText(v reflect.Value, doc []byte) bool {
	var elements []json.RawMessage
	if err := json.Unmarshal(doc, &elements); err != nil || len(elements) != v.Len() {
		return true
	}
	for i, element := range elements {
		if hidesInvalidText(v.Index(i), element) {
			return true
		}
	}
	return false
}

// membersHideInvalidText is [hidesInvalidText] for a struct or a map.
func membersHideInvalidText(v reflect.Value, doc []byte) bool {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(doc, &members); err != nil {
		return true
	}

	values := valuesByJSONName(v)
	for name := range values {
		if !utf8.ValidString(name) {
			return true
		}
	}
	for name, member := range members {
		if hidesInvalidText(values[name], member) {
			return true
		}
	}
	return false
}

// valuesByJSONName returns the fields of a struct, or the entries of a map, that encoding/json sees.
func valuesByJSONName(v reflect.Value) map[string]reflect.Value {
	values := map[string]reflect.Value{}
	if v.Kind() == reflect.Map {
		for key, value := range v.Seq2() {
			if name, ok := jsonMapKey(key); ok {
				values[name] = value
			}
		}
		return values
	}

	for _, field := range jsonFieldsOf(v.Type()) {
		if field.inJSON() {
			values[field.jsonName] = shape.Field(v, field.Index)
		}
	}
	return values
}
