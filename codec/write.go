package codec

import (
	"encoding/binary"
	"errors"
	"math"
	"reflect"
)

const (
	formatNil     = 0xc0
	formatFixExt1 = 0xd4 // an extension with a payload of one byte
)

// The types of the extensions that the codec writes, besides extTime.
const (
	extDynamicTypeTag = 2
	extPointerToNil   = 3
	extBigFloat       = 4
)

func writeBool(e *encoder, v reflect.Value) error {
	form := byte(0xc2)
	if v.Bool() {
		form = 0xc3
	}
	e.out = append(e.out, form)
	return nil
}

func writeInt(e *encoder, v reflect.Value) error {
	n := v.Int()
	bits := uint64(n) //nolint:gosec // two's complement
	switch {
	case n >= 0:
		e.appendUint(bits)
	case n >= -32:
		e.out = append(e.out, byte(bits)) //nolint:gosec // the lower bytes
	case n >= math.MinInt8:
		e.out = append(e.out, 0xd0, byte(bits)) //nolint:gosec // the lower bytes
	case n >= math.MinInt16:
		e.out = binary.BigEndian.AppendUint16(append(e.out, 0xd1), uint16(bits)) //nolint:gosec // the lower bytes
	case n >= math.MinInt32:
		e.out = binary.BigEndian.AppendUint32(append(e.out, 0xd2), uint32(bits)) //nolint:gosec // the lower bytes
	default:
		e.out = binary.BigEndian.AppendUint64(append(e.out, 0xd3), bits)
	}
	return nil
}

func writeUint(e *encoder, v reflect.Value) error {
	e.appendUint(v.Uint())
	return nil
}

func (e *encoder) appendUint(n uint64) {
	switch {
	case n <= math.MaxInt8:
		e.out = append(e.out, byte(n))
	case n <= math.MaxUint8:
		e.out = append(e.out, 0xcc, byte(n))
	case n <= math.MaxUint16:
		e.out = binary.BigEndian.AppendUint16(append(e.out, 0xcd), uint16(n))
	case n <= math.MaxUint32:
		e.out = binary.BigEndian.AppendUint32(append(e.out, 0xce), uint32(n))
	default:
		e.out = binary.BigEndian.AppendUint64(append(e.out, 0xcf), n)
	}
}

func writeFloat(e *encoder, v reflect.Value) error {
	if v.Kind() == reflect.Float32 {
		e.out = binary.BigEndian.AppendUint32(append(e.out, 0xca), math.Float32bits(float32(v.Float())))
	} else {
		e.out = binary.BigEndian.AppendUint64(append(e.out, 0xcb), math.Float64bits(v.Float()))
	}
	return nil
}

// lengthFormats holds the MessagePack format bytes for one kind of variable-length value, such as
// strings. A length below fixLimit is a part of the first byte. A longer length follows the first
// byte, and takes one, two or four bytes. format8 is 0 if this kind has no format with a one-byte
// length.
type lengthFormats struct {
	fixFormat, fixLimit         int
	format8, format16, format32 byte
}

var (
	stringFormats = lengthFormats{fixFormat: 0xa0, fixLimit: 32, format8: 0xd9, format16: 0xda, format32: 0xdb}
	bytesFormats  = lengthFormats{format8: 0xc4, format16: 0xc5, format32: 0xc6}
	listFormats   = lengthFormats{fixFormat: 0x90, fixLimit: 16, format16: 0xdc, format32: 0xdd}
	mapFormats    = lengthFormats{fixFormat: 0x80, fixLimit: 16, format16: 0xde, format32: 0xdf}
	extFormats    = lengthFormats{format8: 0xc7, format16: 0xc8, format32: 0xc9}
)

var errTooLong = errors.New("codec: MessagePack cannot store a value of 4 GiB or more")

func (e *encoder) appendLength(n int, l lengthFormats) error {
	switch {
	case n < l.fixLimit:
		e.out = append(e.out, byte(l.fixFormat|n)) //nolint:gosec // below 32
	case n <= math.MaxUint8 && l.format8 != 0:
		e.out = append(e.out, l.format8, byte(n)) //nolint:gosec // just compared
	case n <= math.MaxUint16:
		e.out = binary.BigEndian.AppendUint16(append(e.out, l.format16), uint16(n)) //nolint:gosec // just compared
	case int64(n) <= math.MaxUint32:
		e.out = binary.BigEndian.AppendUint32(append(e.out, l.format32), uint32(n))
	default:
		return errTooLong
	}
	return nil
}

func writeString(e *encoder, v reflect.Value) error {
	e.cost += v.Len()
	err := e.appendLength(v.Len(), stringFormats)
	e.out = append(e.out, v.String()...)
	return err
}

func writeBytes(e *encoder, v reflect.Value) error {
	if v.Kind() == reflect.Slice && v.IsNil() {
		e.out = append(e.out, formatNil)
		return nil
	}
	e.cost += v.Len()
	err := e.appendLength(v.Len(), bytesFormats)
	if v.Kind() == reflect.Slice || v.CanAddr() {
		e.out = append(e.out, v.Bytes()...)
		return err
	}
	for i := range v.Len() {
		e.out = append(e.out, byte(v.Index(i).Uint())) //nolint:gosec // it is a byte
	}
	return err
}

// enterContainer increments e.depth at the start of a list or map, and fails beyond maxDepth. The
// caller decrements e.depth at the end of the list or map.
func (e *encoder) enterContainer() error {
	if e.depth++; e.depth > maxDepth {
		return errTooDeep
	}
	return nil
}

// writeSelfEncoding lets the value's own methods encode it.
func writeSelfEncoding(e *encoder, v reflect.Value) error {
	if !v.CanInterface() {
		return refuse(v.Type(), "give the embedded field a name, or export its type (a new name can make stored values unreadable)")
	}
	if !v.CanAddr() { // the methods may have pointer receivers
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	e.itself = true
	e.enc.Reset(e)
	e.enc.UseCompactInts(true)
	return e.enc.EncodeValue(v)
}
