package outcome

import (
	"bytes"
	"reflect"
	"strings"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// JSON turns every number in an interface into a float64, so a program that expects an int there
// would read 0. An operator's result can therefore have a typed copy in its envelope's text. That's
// the same value with the same names, as MessagePack for an empty interface. Only the parts of it
// that end up in an interface are used, and earlier releases ignore it.

// TypedFromOperator is like [FromOperator] for a result with a typed copy.
func TypedFromOperator(result, typed []byte) []byte {
	return envelope.Close(append(envelope.AppendHeader(nil, envelope.Value, operatorResultCodec, "", string(typed)), result...))
}

// BeginsLikeOperatorResult recognizes an operator's result whose end was cut off.
func BeginsLikeOperatorResult(stored []byte) bool {
	header := envelope.AppendHeader(nil, envelope.Value, operatorResultCodec, "", "")
	return bytes.HasPrefix(stored, header[:len(header)-1]) // without the text's length
}

// DecodeOperatorOutcome is like [DecodeFromOperator], but also applies the typed copy.
func DecodeOperatorOutcome(o *envelope.Outcome, v any) error {
	if err := DecodeFromOperator(o.Payload, v); err != nil || o.Text == "" {
		return err
	}
	var typed any
	if err := codec.MessagePack().Decode([]byte(o.Text), &typed); err != nil {
		return err
	}
	fillInterfaces(reflect.ValueOf(v).Elem(), typed)
	return nil
}

// fillInterfaces replaces the value of each empty interface in v with the same part of typed.
func fillInterfaces(v reflect.Value, typed any) {
	members, _ := typed.(map[string]any)
	items, _ := typed.([]any)
	switch v.Kind() {
	case reflect.Interface:
		if typed != nil && !v.IsNil() && v.NumMethod() == 0 && v.CanSet() {
			v.Set(reflect.ValueOf(typed))
		}
	case reflect.Pointer:
		fillInterfaces(v.Elem(), typed)
	case reflect.Slice, reflect.Array:
		for i := range min(v.Len(), len(items)) {
			fillInterfaces(v.Index(i), items[i])
		}
	case reflect.Map:
		fillMap(v, members)
	case reflect.Struct:
		for name, member := range members {
			fillInterfaces(fieldNamed(v, name), member)
		}
	default:
	}
}

func fillMap(v reflect.Value, members map[string]any) {
	if !v.CanInterface() {
		return
	}
	for name, member := range members {
		key, ok := decodeAdminKey(name, v.Type().Key())
		if !ok || !v.MapIndex(key).IsValid() {
			continue
		}
		value := reflect.New(v.Type().Elem()).Elem()
		value.Set(v.MapIndex(key))
		fillInterfaces(value, member)
		v.SetMapIndex(key, value)
	}
}

// fieldNamed returns the field that encoding/json or package admin would give this name, or the zero
// Value.
func fieldNamed(v reflect.Value, name string) reflect.Value {
	var found reflect.Value
	for _, f := range reflect.VisibleFields(v.Type()) {
		field, err := v.FieldByIndexErr(f.Index)
		if err != nil || !f.IsExported() {
			continue
		}
		inJSON, shown := namesOf(f)
		if name == inJSON {
			return field
		}
		if name == shown || !found.IsValid() && strings.EqualFold(name, inJSON) {
			found = field
		}
	}
	return found
}
