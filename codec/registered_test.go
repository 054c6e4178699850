package codec_test

import (
	"reflect"
	"strconv"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// Decimal doesn't store its scale, so a decoder that reads into a zero value silently changes the
// number.
type Decimal struct{ Units, Scale int64 }

func (d Decimal) MarshalText() ([]byte, error) { return strconv.AppendInt(nil, d.Units, 10), nil }

func (d *Decimal) UnmarshalText(text []byte) (err error) {
	d.Units, err = strconv.ParseInt(string(text), 10, 64)
	return err
}

func hundredths(units int64) *Decimal { return &Decimal{Units: units, Scale: 2} }

// These types differ in what their registered encoders write, which decides whether the pointer is
// allocated before it's read.
type (
	feeAsInteger  struct{ *Decimal }
	feeAsString   struct{ *Decimal }
	feeAsBytes    struct{ *Decimal }
	optionalFee   struct{ *Decimal } // stores a missing fee as an empty string
	feeOrNil      struct{ *Decimal } // stores a missing fee as nil
	feeOrItsCause struct {           // has either a fee or the reason why it was waived
		*Decimal

		waiver string
	}
)

// registerReplacing follows docs/reference/stored-types.md#other-types: its decoder overwrites the whole value with
// the one that read returns.
func registerReplacing[T any](write func(*msgpack.Encoder, T) error, read func(*msgpack.Decoder) (T, error)) {
	var zero T
	msgpack.Register(zero, func(e *msgpack.Encoder, v reflect.Value) error {
		value, _ := reflect.TypeAssert[T](v)
		return write(e, value)
	}, func(d *msgpack.Decoder, v reflect.Value) error {
		value, err := read(d)
		v.Set(reflect.ValueOf(value))
		return err
	})
}

// readFee reads a fee from a string or bytes, and returns nil if they're empty or nil.
func readFee(d *msgpack.Decoder) (fee *Decimal, err error) {
	text, err := d.DecodeString()
	if text != "" {
		fee = hundredths(0)
		err = fee.UnmarshalText([]byte(text))
	}
	return fee, err
}

func feeText(fee *Decimal) string { return strconv.FormatInt(fee.Units, 10) }

func init() { //nolint:gochecknoinits // msgpack.Register must precede every use of the types
	registerReplacing(func(e *msgpack.Encoder, f feeAsInteger) error {
		return e.EncodeInt(f.Units)
	}, func(d *msgpack.Decoder) (feeAsInteger, error) {
		units, err := d.DecodeInt64()
		return feeAsInteger{hundredths(units)}, err
	})

	registerReplacing(func(e *msgpack.Encoder, f feeAsString) error {
		return e.EncodeString(feeText(f.Decimal))
	}, func(d *msgpack.Decoder) (feeAsString, error) {
		fee, err := readFee(d)
		return feeAsString{fee}, err
	})

	registerReplacing(func(e *msgpack.Encoder, f feeAsBytes) error {
		return e.EncodeBytes([]byte(feeText(f.Decimal)))
	}, func(d *msgpack.Decoder) (feeAsBytes, error) {
		fee, err := readFee(d)
		return feeAsBytes{fee}, err
	})

	registerReplacing(func(e *msgpack.Encoder, f optionalFee) error {
		if f.Decimal == nil {
			return e.EncodeString("")
		}
		return e.EncodeString(feeText(f.Decimal))
	}, func(d *msgpack.Decoder) (optionalFee, error) {
		fee, err := readFee(d)
		return optionalFee{fee}, err
	})

	registerReplacing(func(e *msgpack.Encoder, f feeOrNil) error {
		if f.Decimal == nil {
			return e.EncodeNil()
		}
		return e.EncodeString(feeText(f.Decimal))
	}, func(d *msgpack.Decoder) (feeOrNil, error) {
		fee, err := readFee(d)
		return feeOrNil{fee}, err
	})

	registerReplacing(func(e *msgpack.Encoder, f feeOrItsCause) error {
		if f.waiver != "" {
			return e.EncodeString(f.waiver)
		}
		return e.EncodeString(feeText(f.Decimal))
	}, func(d *msgpack.Decoder) (feeOrItsCause, error) {
		text, err := d.DecodeString()
		if units, parseErr := strconv.ParseInt(text, 10, 64); parseErr == nil {
			return feeOrItsCause{Decimal: hundredths(units)}, err
		}
		return feeOrItsCause{waiver: text}, err
	})
}

func TestDecoderThatReplacesTheWholeValueReadsAnyEmbeddedPointer(t *testing.T) {
	t.Parallel()
	type fees struct {
		Integer  feeAsInteger
		String   feeAsString
		Bytes    *feeAsBytes
		Optional []optionalFee
		OrNil    []feeOrNil
		OrCause  map[string]feeOrItsCause
	}
	fee := hundredths(1999)
	want := fees{
		Integer:  feeAsInteger{fee},
		String:   feeAsString{fee},
		Bytes:    &feeAsBytes{fee},
		Optional: []optionalFee{{fee}, {}},
		OrNil:    []feeOrNil{{fee}, {}},
		OrCause:  map[string]feeOrItsCause{"charged": {Decimal: fee}, "waived": {waiver: "loyalty"}},
	}
	wantReadAs(t, want, want)
	wantReadAs(t, want.String, want.String)
}
