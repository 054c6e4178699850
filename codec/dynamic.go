package codec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"time"
)

// dynamicTypes lists the types that can be stored in an empty interface. The first
// untaggedTypeCount types are stored without a tag, because their first byte tells the type. Any
// other is stored as a list of two: an extension of type extDynamicTypeTag that holds the index of
// the type, and the value.
//
// The indexes are stored, so new types are added at the end.
var dynamicTypes = []reflect.Type{
	reflect.TypeFor[bool](), reflect.TypeFor[string](), reflect.TypeFor[float64](), reflect.TypeFor[int](),
	reflect.TypeFor[[]any](), reflect.TypeFor[map[string]any](),

	reflect.TypeFor[int8](), reflect.TypeFor[int16](), reflect.TypeFor[int32](), reflect.TypeFor[int64](),
	reflect.TypeFor[uint](), reflect.TypeFor[uint8](), reflect.TypeFor[uint16](), reflect.TypeFor[uint32](), reflect.TypeFor[uint64](),
	reflect.TypeFor[float32](), reflect.TypeFor[json.Number](), reflect.TypeFor[json.RawMessage](),
	reflect.TypeFor[time.Time](), reflect.TypeFor[time.Duration](),
	reflect.TypeFor[[]byte](), reflect.TypeFor[[]string](), reflect.TypeFor[[]int](), reflect.TypeFor[[]int64](), reflect.TypeFor[[]float64](),
	reflect.TypeFor[[]map[string]any](), reflect.TypeFor[map[string]string](), reflect.TypeFor[map[string]int](),
}

const untaggedTypeCount = 6

// typeTagPrefix begins the encoding of a value with a type tag. The index of the value's type in
// dynamicTypes follows it.
var typeTagPrefix = []byte{0x92, formatFixExt1, extDynamicTypeTag}

// interfaceMemoryCost returns about how many bytes of memory a value of t takes behind an
// interface, without its elements.
func interfaceMemoryCost(t reflect.Type) int {
	const emptyContainer = 32
	if t.Kind() == reflect.Map || t.Kind() == reflect.Slice {
		return emptyContainer
	}
	return int(t.Size())
}

func writeDynamic(e *encoder, v reflect.Value) error {
	if v.IsNil() {
		e.out = append(e.out, formatNil)
		return nil
	}
	v = v.Elem()
	index := slices.Index(dynamicTypes, v.Type())
	if index < 0 {
		return &fieldError{typ: v.Type(), instead: "use a field with a concrete type, because inside an interface it would be decoded as a " +
			"different type (stored values that don't fit the new type become unreadable)"}
	}
	e.cost += interfaceMemoryCost(v.Type())

	isNil := (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil()
	if index < untaggedTypeCount && !isNil {
		return planOf(v.Type()).write(e, v)
	}
	if err := e.enterContainer(); err != nil {
		return err
	}
	e.out = append(e.out, typeTagPrefix...)
	e.out = append(e.out, byte(index)) //nolint:gosec // there are few types
	err := planOf(v.Type()).write(e, v)
	e.depth--
	return err
}

func readDynamic(d *decoder, v reflect.Value) error {
	if d.consumeNil() {
		return nil
	}
	t := d.untaggedType()
	if rest, tagged := bytes.CutPrefix(d.data, typeTagPrefix); tagged {
		if int(rest[0]) >= len(dynamicTypes) {
			return newMismatchError("a value of unknown type", v.Type())
		}
		t = dynamicTypes[rest[0]]
		d.data = rest[1:]
	}
	if err := d.take(1, interfaceMemoryCost(t)); err != nil {
		return err
	}

	value := reflect.New(t).Elem()
	if err := planOf(t).read(d, value); err != nil {
		return err
	}
	v.Set(value)
	return nil
}

// untaggedType returns the type that the first byte of the next value stands for.
func (d *decoder) untaggedType() reflect.Type {
	switch form := d.data[0]; {
	case form == 0xc2, form == 0xc3:
		return reflect.TypeFor[bool]()
	case form == 0xca, form == 0xcb:
		return reflect.TypeFor[float64]()
	case d.nextIsText():
		return reflect.TypeFor[string]()
	case formatsByFirstByte[form].valuesPerElement == valuesPerListElement:
		return reflect.TypeFor[[]any]()
	case formatsByFirstByte[form].valuesPerElement == valuesPerMapEntry:
		return reflect.TypeFor[map[string]any]()
	}
	return reflect.TypeFor[int]()
}
