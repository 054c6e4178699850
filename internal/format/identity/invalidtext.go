package identity

import (
	"encoding/json"
	"reflect"
	"unicode/utf8"

	"github.com/idem-go/idem/internal/value/canonical"
	"github.com/idem-go/idem/internal/value/shape"
)

// hidesInvalidText reports whether doc, the JSON of v, may stand for text that isn't valid UTF-8.
//
// encoding/json writes the escape \ufffd in place of an invalid byte, which makes different texts
// equal. The escape is harmless only inside a [json.RawMessage], whose author wrote it. Any escape
// that can't be traced to one counts as invalid text, including those that a MarshalJSON method
// returns.
func hidesInvalidText(v reflect.Value, doc []byte) bool {
	if !canonical.HidesText(doc) {
		return false
	}
	root, ok := canonical.Index(doc)
	return !ok || partHidesInvalidText(v, root)
}

// partHidesInvalidText is [hidesInvalidText] for any part of the request.
func partHidesInvalidText(v reflect.Value, doc canonical.Value) bool {
	switch {
	case !doc.HidesText():
		return false
	case !v.IsValid():
		return true
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		_, err := canonical.Append(nil, doc.JSON())
		return err != nil
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return partHidesInvalidText(v.Elem(), doc)
	case shape.Promoted(v.Type(), "MarshalJSON") && v.NumField() == 1:
		return partHidesInvalidText(shape.Field(v, []int{0}), doc)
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
func elementsHideInvalidText(v reflect.Value, doc canonical.Value) bool {
	elements, ok := doc.Elements()
	if !ok || len(elements) != v.Len() {
		return true
	}
	for i, element := range elements {
		if partHidesInvalidText(v.Index(i), element) {
			return true
		}
	}
	return false
}

// membersHideInvalidText is [hidesInvalidText] for a struct or a map.
func membersHideInvalidText(v reflect.Value, doc canonical.Value) bool {
	members, ok := doc.Members()
	if !ok {
		return true
	}

	values := valuesByJSONName(v)
	for name := range values {
		if !utf8.ValidString(name) {
			return true
		}
	}
	for name, member := range members {
		if partHidesInvalidText(values[name], member) {
			return true
		}
	}
	return false
}

// valuesByJSONName returns the fields of a struct, or the entries of a map, that encoding/json
// sees.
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

	for _, field := range currentNames.fieldsOf(v.Type()) {
		if field.inJSON() {
			values[field.jsonName] = shape.Field(v, field.Index)
		}
	}
	return values
}
