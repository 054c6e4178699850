package outcome

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/codec"
)

// decodeAdminJSON sets v from package admin's JSON rendering of MessagePack, and reports whether it
// succeeded. Unlike encoding/json, that rendering ignores json tags, uses base64 for all bytes and
// for types that encode themselves, and puts JSON in map keys.
func decodeAdminJSON(data []byte, v reflect.Value) bool {
	if !v.CanSet() {
		return false
	}
	v.SetZero()
	if decodeStrictly(data, v.Addr().Interface()) == nil {
		return true
	}
	v.SetZero()

	var members map[string]json.RawMessage
	var elements []json.RawMessage
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return decodeAdminJSON(data, v.Elem())
	case json.Unmarshal(data, &members) == nil:
		return kind == reflect.Struct && decodeAdminStruct(members, v) || kind == reflect.Map && decodeAdminMap(members, v)
	case json.Unmarshal(data, &elements) == nil:
		return (kind == reflect.Slice || kind == reflect.Array) && decodeAdminList(elements, v)
	}
	return decodeAdminScalar(data, v)
}

// namesOf returns the field's name in encoding/json, and in package admin's rendering.
func namesOf(f reflect.StructField) (inJSON, shown string) {
	inJSON, _, _ = strings.Cut(f.Tag.Get("json"), ",")
	shown, _, _ = strings.Cut(f.Tag.Get("msgpack"), ",")
	return cmp.Or(inJSON, f.Name), cmp.Or(shown, f.Name)
}

// ignoredShownName returns a name in data that a field of t has only in package admin's rendering, or
// "". A type's own UnmarshalJSON would ignore that name without an error, and leave the field zero.
func ignoredShownName(data []byte, t reflect.Type) (found string) {
	var members map[string]json.RawMessage
	var elements []json.RawMessage
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return ignoredShownName(data, t.Elem())
	case (kind == reflect.Slice || kind == reflect.Array) && json.Unmarshal(data, &elements) == nil:
		for _, element := range elements {
			found = cmp.Or(found, ignoredShownName(element, t.Elem()))
		}
	case kind == reflect.Map && json.Unmarshal(data, &members) == nil:
		for _, member := range members {
			found = cmp.Or(found, ignoredShownName(member, t.Elem()))
		}
	case kind == reflect.Struct && json.Unmarshal(data, &members) == nil:
		fields := slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return !f.IsExported() || f.Tag.Get("json") == "-" })
		for name, member := range members {
			found = cmp.Or(found, ignoredInMember(name, member, fields))
		}
	}
	return found
}

func ignoredInMember(name string, member []byte, fields []reflect.StructField) (found string) {
	for _, f := range fields {
		switch inJSON, shown := namesOf(f); {
		case strings.EqualFold(name, inJSON):
			return ignoredShownName(member, f.Type)
		case name == shown:
			found = name
		}
	}
	return found
}

func decodeAdminStruct(members map[string]json.RawMessage, v reflect.Value) bool {
	for _, f := range reflect.VisibleFields(v.Type()) {
		_, name := namesOf(f)
		data, ok := members[name]
		if !ok {
			continue
		}

		field, err := v.FieldByIndexErr(f.Index)
		if err != nil || !decodeAdminJSON(data, field) {
			return false
		}
		delete(members, name)
	}
	return len(members) == 0
}

func decodeAdminMap(members map[string]json.RawMessage, v reflect.Value) bool {
	v.Set(reflect.MakeMap(v.Type()))
	for name, data := range members {
		key, ok := decodeAdminKey(name, v.Type().Key())
		if !ok {
			return false
		}

		value := reflect.New(v.Type().Elem()).Elem()
		if !decodeAdminJSON(data, value) {
			return false
		}
		v.SetMapIndex(key, value)
	}
	return true
}

func decodeAdminKey(name string, t reflect.Type) (reflect.Value, bool) {
	key := reflect.New(t).Elem()
	quoted, err := json.Marshal(name)
	return key, err == nil && (decodeAdminJSON(quoted, key) || decodeAdminJSON([]byte(name), key))
}

func decodeAdminList(elements []json.RawMessage, v reflect.Value) bool {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
	}
	if v.Len() != len(elements) {
		return false
	}
	for i, data := range elements {
		if !decodeAdminJSON(data, v.Index(i)) {
			return false
		}
	}
	return true
}

// decodeAdminScalar sets v from a JSON scalar. It tries each MessagePack value that package admin
// would show as data.
func decodeAdminScalar(data []byte, v reflect.Value) bool {
	var candidates []any
	var text string
	if n, err := strconv.ParseInt(string(data), 10, 64); err == nil {
		candidates = append(candidates, n)
	}
	if json.Unmarshal(data, &text) == nil {
		if f, err := strconv.ParseFloat(text, 64); err == nil && (math.IsInf(f, 0) || math.IsNaN(f)) {
			candidates = append(candidates, f)
		}
		if b, err := base64.StdEncoding.DecodeString(text); err == nil && v.Kind() != reflect.String {
			candidates = append(candidates, b)
		}
		if v.Kind() != reflect.Slice && v.Kind() != reflect.Array { // bytes are always shown in base64
			candidates = append(candidates, text)
		}
	}

	for _, c := range candidates {
		encoded, err := msgpack.Marshal(c)
		if err == nil && codec.MessagePack().Decode(encoded, v.Addr().Interface()) == nil {
			return true
		}
	}
	return false
}
