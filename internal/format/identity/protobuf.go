package identity

import (
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/value/shape"
)

func isProtobufAny(t reflect.Type) bool {
	return t.PkgPath() == "google.golang.org/protobuf/types/known/anypb" && t.Name() == "Any"
}

// isProtobufOneofCase reports whether t is one case of a oneof. Its only field names the case.
func isProtobufOneofCase(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 1 && strings.Contains(t.Field(0).Tag.Get("protobuf"), ",oneof")
}

// correctProtobufAny corrects the JSON for an Any. If its message contains a map, the serialized
// order is random, so the unpacked message is compared instead. An unknown message's bytes are left
// as they are.
func (c *jsonCorrector) correctProtobufAny(v reflect.Value, doc jsonNode, at valueLocation) (jsonNode, error) {
	message := unpackProtobufAny(v)
	if !containsMultiEntryMap(message, 0) {
		return doc, nil
	}
	object := map[string]jsonNode{}
	return object, c.addUnencodedValue(object, v.FieldByName("TypeUrl").String(), message, at)
}

// unpackProtobufAny returns the message in an Any, or the zero Value.
func unpackProtobufAny(v reflect.Value) reflect.Value {
	results := v.Addr().MethodByName("UnmarshalNew").Call(nil)
	if !results[1].IsNil() {
		return reflect.Value{}
	}
	return results[0].Elem()
}

// containsMultiEntryMap reports whether part of a message contains a map with several entries.
// packed counts the Any messages that enclose v.
func containsMultiEntryMap(v reflect.Value, packed int) bool {
	switch v.Kind() { //nolint:exhaustive // values of other kinds have no parts
	case reflect.Pointer, reflect.Interface:
		return containsMultiEntryMap(v.Elem(), packed)
	case reflect.Map, reflect.Slice:
		if v.Kind() == reflect.Map && v.Len() > 1 {
			return true
		}
		for _, element := range v.Seq2() {
			if containsMultiEntryMap(element, packed) {
				return true
			}
		}
	case reflect.Struct:
		if isProtobufAny(v.Type()) {
			return packed < maxUnencodedDepth && containsMultiEntryMap(unpackProtobufAny(v), packed+1)
		}
		return slices.ContainsFunc(shape.DataFields(v.Type()), func(f reflect.StructField) bool {
			isContent := f.Tag.Get("protobuf") != "" || f.Tag.Get("protobuf_oneof") != ""
			return isContent && containsMultiEntryMap(shape.Field(v, f.Index), packed)
		})
	}
	return false
}
