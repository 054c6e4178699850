package shape

import (
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"strconv"
)

// This file tells how encoding/json treats a type's methods and tags.

// JSONMethod names the method that encoding/json uses to encode a value of type t, or returns "" if
// there's none. It finds a pointer-receiver method only if the value is addressable.
func JSONMethod(t reflect.Type, addressable bool) string {
	methods := jsonMethodsOf(t)
	if addressable {
		return methods.ofPointer
	}
	return methods.ofValue
}

type jsonMethods struct{ ofValue, ofPointer string }

var jsonMethodsOf = Cached(func(t reflect.Type) jsonMethods {
	return jsonMethods{ofValue: preferredJSONMethod(t), ofPointer: preferredJSONMethod(reflect.PointerTo(t))}
})

func preferredJSONMethod(t reflect.Type) string {
	switch {
	case t.Implements(reflect.TypeFor[jsonv2.MarshalerTo]()):
		return "MarshalJSONTo"
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		return "MarshalJSON"
	}
	return TextMethod(t)
}

// TextMethod names the method that encoding/json uses to encode a map key of type t, unless that's
// a string. It returns "" if there's none.
func TextMethod(t reflect.Type) string {
	switch {
	case t.Implements(reflect.TypeFor[encoding.TextAppender]()):
		return "AppendText"
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return "MarshalText"
	}
	return ""
}

// JSONTag is what encoding/json makes of a field and its tag.
type JSONTag struct {
	Name     string // empty unless the tag gives the field a name
	IsInline bool   // the field's members appear among those of its struct
	Err      error  // set if the tag makes the struct impossible to encode
}

// ReadJSONTag interprets the tag of f, which must not be `json:"-"`. Since the rules for tags change
// between versions of Go, it encodes a struct with the same tag and looks at the result.
func ReadJSONTag(f reflect.StructField) JSONTag {
	tag := f.Tag.Get("json")
	isEmbeddedStruct := f.Anonymous && Deref(f.Type).Kind() == reflect.Struct
	if tag == "" {
		return JSONTag{IsInline: isEmbeddedStruct}
	}
	if isEmbeddedStruct {
		tag += ",embed" // which embedding implies
	}

	sample := sampleLike(f.Type)
	field := reflect.StructField{Name: sampleFieldName, Type: sample.Type(), Tag: reflect.StructTag("json:" + strconv.Quote(tag))}
	holder := reflect.New(reflect.StructOf([]reflect.StructField{field})).Elem()
	holder.Field(0).Set(sample)

	name, err := OnlyMemberName(holder.Interface())
	if name == sampleFieldName || name == sampleMemberName {
		return JSONTag{IsInline: name == sampleMemberName}
	}
	return JSONTag{Name: name, Err: err}
}

const (
	sampleFieldName  = "IdemSampleField"
	sampleMemberName = "IdemSampleMember"
)

// sampleLike returns a nonempty value that encoding/json can inline if it can inline a t. Encoding
// it calls none of the program's methods.
func sampleLike(t reflect.Type) reflect.Value {
	if t.Name() == "" {
		t = Deref(t)
	}
	switch {
	case t.Kind() == reflect.Struct:
		return reflect.ValueOf(struct{ IdemSampleMember bool }{true})
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String:
		return MapWithKey(reflect.ValueOf(sampleMemberName).Convert(t.Key()))
	case t == reflect.TypeFor[jsontext.Value]():
		return reflect.ValueOf(jsontext.Value(`{"` + sampleMemberName + `":true}`))
	}
	return reflect.ValueOf(true)
}

// MapWithKey returns a map whose only entry has the given key.
func MapWithKey(key reflect.Value) reflect.Value {
	single := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	single.SetMapIndex(key, reflect.ValueOf(true))
	return single
}

// OnlyMemberName encodes a struct or map that has one member, and returns that member's name.
func OnlyMemberName(v any) (name string, err error) {
	data, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	var members map[string]jsontext.Value
	err = json.Unmarshal(data, &members)
	for name = range members {
		break
	}
	return name, err
}
