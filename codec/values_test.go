package codec_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// Fee keeps its amount only in JSON, and its note only in its field.
type Fee struct {
	Note  string
	cents int64
}

func (f Fee) MarshalJSON() ([]byte, error)     { return json.Marshal(f.cents) }
func (f *Fee) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &f.cents) }

type voucher struct{ code string }

func (v voucher) GobEncode() ([]byte, error) { return []byte(v.code), nil }

func (v *voucher) GobDecode(data []byte) error {
	v.code = string(data)
	return nil
}

// shownFee can write its amount, but not read it.
type shownFee struct {
	Currency string
	cents    int64
	views    int
}

func (f shownFee) MarshalJSON() ([]byte, error) { return json.Marshal(f.cents) }

type Points struct{ n int }

func (p Points) String() string { return strconv.Itoa(p.n) }

func wantKept[T any](t *testing.T, c codec.Codec, want T) {
	t.Helper()
	testenv.Must(t, c.(codec.TypeChecker).CheckType(reflect.TypeFor[T]()))
	if got := roundTrip(t, c, want); !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %#v, want %#v", c.Name(), got, want)
	}
}

func TestUnexportedDataIsKeptByTheMethodsOfItsType(t *testing.T) {
	t.Parallel()
	type invoice struct {
		Fee

		Due time.Time
	}
	fee := Fee{Note: "late", cents: 500}

	wantKept(t, codec.MessagePack(), fee)
	wantKept(t, codec.MessagePack(), map[string][]*Fee{"a": {&fee, nil, {}}})
	wantKept(t, codec.MessagePack(), invoice{fee, time.Unix(7, 0).UTC()})
	wantKept(t, codec.MessagePack(), struct{ *Fee }{})
	wantKept(t, codec.MessagePack(), struct{ *Fee }{&fee})
	wantKept(t, codec.MessagePack(), []voucher{{"x"}, {}})
}

func TestDecodedJSONAndPointersToSlicesAreKept(t *testing.T) {
	t.Parallel()
	var document map[string]any
	testenv.Must(t, json.Unmarshal([]byte(`{"a": [1, 2.5, "x", null, true, [], {}], "b": {"c": 1e100}}`), &document))
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		wantKept(t, c, document)
		wantKept(t, c, []*[]string{{"a"}, {}, nil})
	}

	wantKept(t, codec.MessagePack(), new([]string))
	wantKept(t, codec.MessagePack(), []any{-1, int64(1), uint8(1), json.Number("1"), []byte("x"), []any(nil), time.Unix(7, 0).UTC()})
}

func TestStoredFormOfSupplementsAndInterfacesDoesNotChange(t *testing.T) {
	t.Parallel()
	for want, value := range map[string]any{
		"81a44e6f7465a0":                 &Fee{},
		"82a44e6f7465a0a52c6a736f6ea135": &Fee{cents: 5},
		"920192d4020901":                 &[]any{1, int64(1)},
		"9192d4021b80":                   &[]any{map[string]int{}},
		"91d40300":                       &[]*[]int{new([]int)},
	} {
		data, err := codec.MessagePack().Append(nil, value)
		if got := hex.EncodeToString(data); err != nil || got != want {
			t.Errorf("%#v: got %s, %v; want %s", value, got, err, want)
		}
	}
}

func TestBigFloatKeepsItsValue(t *testing.T) {
	t.Parallel()
	third := new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))
	for _, want := range []*big.Float{big.NewFloat(0.1), big.NewFloat(2), third} {
		if got := roundTrip(t, codec.MessagePack(), want); got.Cmp(want) != 0 {
			t.Errorf("got %.70f, want %.70f", got, want)
		}
	}
}

func TestRefusalNamesTheField(t *testing.T) {
	t.Parallel()
	type line struct{ Body io.Reader }
	type reward struct {
		Points

		Owner string
	}
	for _, test := range []struct {
		codec codec.Codec
		value any
		want  string
	}{
		{codec.MessagePack(), &struct{ Lines []line }{}, ".Lines[].Body of type io.Reader"},
		{codec.MessagePack(), &reward{}, "reward.Points"},
		{codec.MessagePack(), &struct{ Meta map[string]any }{map[string]any{"a": Public{}}}, ".Meta[] of type codec_test.Public"},
		{codec.MessagePack(), &struct{ Total shownFee }{shownFee{cents: 5}}, ".Total.cents"},
		{codec.JSON(), &struct{ Count any }{1}, ".Count"},
		{codec.JSON(), &struct{ Tags *[]string }{new([]string)}, ".Tags"},
	} {
		err := test.codec.(codec.TypeChecker).CheckType(reflect.TypeOf(test.value).Elem())
		if err == nil {
			_, err = test.codec.Append(nil, test.value)
		}
		if !errors.Is(err, codec.ErrUnsupportedType) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want an error with %q", test.codec.Name(), err, test.want)
		}
	}
}

func TestFieldThatTheTypeDoesNotShowIsLeftOut(t *testing.T) {
	t.Parallel()
	got := roundTrip(t, codec.MessagePack(), shownFee{Currency: "EUR", views: 3})
	if want := (shownFee{Currency: "EUR"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

type labels struct{ all map[string]any }

func (l *labels) EncodeMsgpack(e *msgpack.Encoder) error { return e.Encode(l.all) }
func (l *labels) DecodeMsgpack(d *msgpack.Decoder) error { return d.Decode(&l.all) }

func TestExtensionInPlaceOfAMapAllocatesLittle(t *testing.T) { //nolint:paralleltest // it measures allocations
	roundTrip(t, codec.MessagePack(), labels{})
	for _, data := range []string{
		"\xd7\xff\xdf\x00\x20\x00\x00\x00\x00\x00",  // a timestamp that begins like a large map
		"\xd7\x05\x81\xa1a\xdd\x00\x20\x00\x00",     // a small map that contains a large list
		"\xc7\x08\xff\x81\xa1a\xdf\x00\x20\x00\x00", // a small map that contains a large one
	} {
		got := allocated(func() { _ = codec.MessagePack().Decode([]byte(data), new(labels)) })
		if got > allowed(len(data)) {
			t.Errorf("% x: got %d allocated bytes, want at most %d", data, got, allowed(len(data)))
		}
	}
}

func TestTimestampThatBeginsLikeAMapIsRead(t *testing.T) {
	t.Parallel()
	want := time.Unix(1, 0xdf<<22)
	data, err := codec.MessagePack().Append(nil, &labels{map[string]any{"at": want}})
	if err != nil || !bytes.Contains(data, []byte{0xd7, 0xff, 0xdf}) {
		t.Fatalf("got % x, %v; want a timestamp that begins with df", data, err)
	}

	var got labels
	testenv.Must(t, codec.MessagePack().Decode(data, &got))
	if at, _ := got.all["at"].(time.Time); !at.Equal(want) {
		t.Errorf("got %v, want %v", at, want)
	}
}

// A map with one entry has room for eight, so small maps take more than other values.
func TestHostileDocumentAllocatesInProportion(t *testing.T) { //nolint:paralleltest // it measures allocations
	for _, data := range hostileMessagePack() {
		got := allocated(func() { _ = codec.MessagePack().Decode(data, new(any)) })
		if want := 2 * allowed(len(data)); got > want {
			t.Fatalf("%d bytes (% .20x …): got %d allocated bytes, want at most %d", len(data), data, got, want)
		}
	}
}
