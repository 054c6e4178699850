package codec_test

import (
	"encoding/binary"
	"net/netip"
	"reflect"
	"strconv"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/codec"
)

// lenientCents is like shopspring/decimal 1.4.0, whose UnmarshalBinary accepts any four bytes.
type lenientCents struct{ n uint32 }

func (c lenientCents) MarshalBinary() ([]byte, error) {
	return binary.BigEndian.AppendUint32(nil, c.n), nil
}
func (c lenientCents) MarshalText() ([]byte, error) {
	return strconv.AppendUint(nil, uint64(c.n), 10), nil
}

func (c *lenientCents) UnmarshalBinary(data []byte) error {
	c.n = binary.BigEndian.Uint32(data)
	return nil
}

func (c *lenientCents) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 10, 32)
	c.n = uint32(n)
	return err
}

// hexCents has its own stored form, which is a string that UnmarshalText would misread, or nil for
// zero.
type hexCents struct{ lenientCents }

func init() { //nolint:gochecknoinits // msgpack.Register must precede every use of the type
	msgpack.Register(hexCents{}, func(e *msgpack.Encoder, v reflect.Value) error {
		n := v.Interface().(hexCents).n
		if n == 0 {
			return e.EncodeNil()
		}
		return e.EncodeString(strconv.FormatUint(uint64(n), 16))
	}, func(d *msgpack.Decoder, v reflect.Value) error {
		text, err := d.DecodeString()
		if err != nil {
			return err
		}
		n, err := strconv.ParseUint(text, 16, 32)
		v.Set(reflect.ValueOf(hexCents{lenientCents{uint32(n)}}))
		return err
	})
}

// readAs stores a struct whose field holds old, and reads it into a struct whose field has the type
// New.
func readAs[New, Old any](t *testing.T, old Old) (New, error) {
	t.Helper()
	data, err := codec.MessagePack().Append(nil, &struct{ Field Old }{old})
	if err != nil {
		t.Fatal(err)
	}
	var changed struct{ Field New }
	err = codec.MessagePack().Decode(data, &changed)
	return changed.Field, err
}

func wantReadAs[New, Old any](t *testing.T, old Old, want New) {
	t.Helper()
	if got, err := readAs[New](t, old); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v was read as %#v, %v, want %#v", old, got, err, want)
	}
}

func TestStringThatBecameABinaryTypeIsParsedAsText(t *testing.T) {
	t.Parallel()
	wantReadAs(t, "1250", lenientCents{1250})
	wantReadAs(t, "1250", &lenientCents{1250})
	wantReadAs(t, []string{"1250", "7"}, []lenientCents{{1250}, {7}})
	wantReadAs(t, map[string]string{"1250": "7"}, map[lenientCents]lenientCents{{1250}: {7}})
	wantReadAs(t, "2001:db8::1:2:34", netip.MustParseAddr("2001:db8::1:2:34")) // as long as the binary form

	if got, err := readAs[lenientCents](t, "free"); err == nil {
		t.Errorf(`"free" was read as %v, want an error`, got)
	}
}

func TestBinaryFormIsNeverParsedAsText(t *testing.T) {
	t.Parallel()
	looksLikeText := lenientCents{binary.BigEndian.Uint32([]byte("1250"))}
	wantReadAs(t, looksLikeText, looksLikeText)
	wantReadAs(t, []byte("1250"), looksLikeText)
	wantReadAs(t, "\xff\x00\x00\x01", lenientCents{0xff000001})
}

func TestRegisteredFormIsNeverParsedAsText(t *testing.T) {
	t.Parallel()
	amount := hexCents{lenientCents{0x1250}}
	wantReadAs(t, amount, amount)
}

func TestRegisteredFormIsNotParsedAsTextIfMarshalBinaryFails(t *testing.T) {
	t.Parallel()
	// The embedded UnmarshalText rejects every string, so only the registered decoder can read one.
	type registered struct{ binaryOnly }
	msgpack.Register(registered{},
		func(e *msgpack.Encoder, _ reflect.Value) error { return e.EncodeNil() },
		func(d *msgpack.Decoder, _ reflect.Value) error { return d.Skip() })
	wantReadAs(t, "1250", registered{})
}

func TestBinaryFormIsNeverReadAsAString(t *testing.T) {
	t.Parallel()
	for _, old := range []lenientCents{{500}, {0xfffefdfc}} {
		if got, err := readAs[string](t, old); err == nil {
			t.Errorf("got %q from %v, want an error", got, old)
		}
	}
	if got, err := readAs[string](t, []byte("żurek")); got != "żurek" || err != nil {
		t.Errorf("got %q, %v from text that was stored as bytes, want that text", got, err)
	}
}
