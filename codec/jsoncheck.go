package codec

import (
	"encoding"
	jsonv2 "encoding/json/v2"
	"reflect"

	"github.com/idem-go/idem/internal/value/shape"
)

// This file has the rules that only the JSON codec's checker needs.

var (
	streamingJSONForm = newMarshalerPair[jsonv2.MarshalerTo, jsonv2.UnmarshalerFrom]("MarshalJSONTo", "UnmarshalJSONFrom").replacing(jsonForm)
	appendedTextForm  = newMarshalerPair[encoding.TextAppender, encoding.TextUnmarshaler]("AppendText", "UnmarshalText").replacing(textForm)

	jsonChecker = &checker{forms: forms{streamingJSONForm, jsonForm, appendedTextForm, textForm}, tag: jsonTag, key: checkJSONKey}

	// encoding/json calls only the text methods of a map's keys.
	jsonKeyChecker = &checker{forms: forms{appendedTextForm, textForm}, tag: jsonTag}
)

const useSimpleKeys = "use string or integer keys"

func checkJSONKey(w *walk, mapType reflect.Type) error {
	key := mapType.Key()
	isInteger := key.Kind() >= reflect.Int && key.Kind() <= reflect.Uintptr
	switch {
	case key.Kind() == reflect.String && jsonKeyChecker.forms.reader(key) < 0: // it's written as it is
		return nil
	case key.Kind() == reflect.String && shape.TextMethod(key) == "": // Append checks that its method keeps it
		w.dynamic = true
		return w.value(key, false)
	case key.Kind() != reflect.String && !isInteger && shape.TextMethod(key) == "":
		return refuse(mapType, useSimpleKeys)
	}
	asText := &walk{checker: jsonKeyChecker, seen: map[place]bool{}}
	return asText.value(key, false)
}

// checkJSONEncoding refuses a tag or a map key in t that makes encoding/json fail or lose a field.
// Unlike a [walk], it also looks inside the types that only decode themselves.
func checkJSONEncoding(t reflect.Type, seen map[reflect.Type]bool) error {
	if seen[t] || shape.JSONMethod(t, true) != "" {
		return nil
	}
	seen[t] = true

	switch t.Kind() { //nolint:exhaustive // other kinds contain no types
	case reflect.Pointer:
		return checkJSONEncoding(t.Elem(), seen)
	case reflect.Slice, reflect.Array, reflect.Map:
		if t.Kind() == reflect.Map && t.Key().Kind() == reflect.Struct && shape.TextMethod(t.Key()) == "" {
			return refuse(t, useSimpleKeys)
		}
		return within("[]", checkJSONEncoding(t.Elem(), seen))
	case reflect.Struct:
		for f := range t.Fields() {
			if shape.Hidden(f) || f.Tag.Get("json") == "-" {
				continue
			}
			if err := checkJSONField(f, seen); err != nil {
				return within("."+f.Name, err)
			}
		}
	}
	return nil
}

func checkJSONField(f reflect.StructField, seen map[reflect.Type]bool) error {
	tag := shape.ReadJSONTag(f)
	inner := shape.Deref(f.Type)
	switch {
	case tag.Err != nil:
		return refuse(f.Type, "remove the format option from its json tag, because encoding/json rejects it")
	case tag.IsInline && !f.Anonymous && shape.Opaque(inner):
		return refuse(f.Type, "remove the embed option from its json tag, which stores only exported fields")
	}
	return checkJSONEncoding(f.Type, seen)
}
