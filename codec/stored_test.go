// Released programs wrote and read the bytes in these tables, so never change a row to match new
// code.

package codec_test

import (
	"context"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

type storedValue struct {
	value  any
	stored string
}

func newOfSameType(value any) reflect.Value { return reflect.New(reflect.TypeOf(value)) }

func store(value any) (string, error) {
	pointer := newOfSameType(value)
	pointer.Elem().Set(reflect.ValueOf(value))
	data, err := codec.MessagePack().Append(nil, pointer.Interface())
	return string(data), err
}

func (s storedValue) wantWritten(t *testing.T) {
	t.Helper()
	testenv.Must(t, codec.MessagePack().(codec.TypeChecker).CheckType(reflect.TypeOf(s.value)))
	if got, err := store(s.value); err != nil || got != s.stored {
		t.Errorf("%T: got %+.80q and %v, want %+.80q", s.value, got, err, s.stored)
	}
}

func (s storedValue) wantRead(t *testing.T) {
	t.Helper()
	got := newOfSameType(s.value)
	err := codec.MessagePack().Decode([]byte(s.stored), got.Interface())
	if err != nil || !reflect.DeepEqual(got.Elem().Interface(), s.value) {
		t.Errorf("%+.80q: got %.200s and %v, want %.200s", s.stored, fmt.Sprint(got.Elem()), err, fmt.Sprint(s.value))
	}
}

func (s storedValue) wantUnreadable(t *testing.T) {
	t.Helper()
	if err := codec.MessagePack().Decode([]byte(s.stored), newOfSameType(s.value).Interface()); err == nil {
		t.Errorf("%+.80q was read into a %T, want an error", s.stored, s.value)
	}
}

func TestValuesKeepTheirStoredBytes(t *testing.T) {
	t.Parallel()
	type taggedID struct {
		ID int `msgpack:"id"`
	}
	for _, row := range []storedValue{
		{127, "\x7f"},
		{128, "\xcc\x80"},
		{255, "\xcc\xff"},
		{256, "\xcd\x01\x00"},
		{65535, "\xcd\xff\xff"},
		{65536, "\xce\x00\x01\x00\x00"},
		{int64(1<<32 - 1), "\xce\xff\xff\xff\xff"},
		{int64(1 << 32), "\xcf\x00\x00\x00\x01\x00\x00\x00\x00"},
		{-32, "\xe0"},
		{-33, "\xd0\xdf"},
		{-128, "\xd0\x80"},
		{-129, "\xd1\xff\x7f"},
		{-32768, "\xd1\x80\x00"},
		{-32769, "\xd2\xff\xff\x7f\xff"},
		{-1 << 31, "\xd2\x80\x00\x00\x00"},
		{int64(-1<<31 - 1), "\xd3\xff\xff\xff\xff\x7f\xff\xff\xff"},

		{[]any{false, []any{}, map[string]any{}}, "\x93\xc2\x90\x80"},
		{[]any{map[string]any(nil)}, "\x91\x92\xd4\x02\x05\xc0"},
		{new(any), "\xd4\x03\x00"},
		{new(net.IP), "\xc4\x00"},
		{[]grade{1}, "\x91\xc4\x01B"},
		{euro, "\xc4\x03EUR"},
		{selfCoded[int64]{1}, "\x01"},
		{nullableCents{new(int)}, "\xc4\x010"},
		{withCents[grade]{}, "\x81\xa1V\xc4\x01A"},
		{omitEmpty[*time.Time]{}, "\x80"},

		{deeper{base{"a"}, "b"}, "\x82\xa2ID\xa1a\xa4Note\xa1b"},
		{struct {
			deeper
			ID int
		}{}, "\x82\xa6deeper\x82\xa2ID\xa0\xa4Note\xa0\xa2ID\x00"},
		{struct {
			Public `msgpack:",noinline"`
			base   `msgpack:"b"`
		}{}, "\x82\xa6Public\x81\xa1X\x00\xa1b\x81\xa2ID\xa0"},
		{struct {
			netip.Addr
			netip.Prefix
		}{}, "\x82\xa4Addr\xc4\x00\xa6Prefix\xc4\x01\xff"},
		{struct {
			id
			taggedID
		}{}, "\x81\xa2id\x00"},
		{struct {
			omitEmpty[int]
			_msgpack struct{} `msgpack:",asArray"`
		}{}, "\x91\x00"},
		{struct {
			_msgpack struct{} `msgpack:",omitempty"`
			A, B     int
		}{B: 1}, "\x81\xa1B\x01"},
		{struct {
			omitEmpty[int]
			Err error `json:"-"`
			Ctx context.Context
			A   int
		}{}, "\x81\xa1A\x00"},

		{withCents[error]{nil, 5}, "\x81\xa5,json\xab" + `{"cents":5}`},
		{withCents[[]int]{[]int{}, 5}, "\x82\xa1V\x90\xa5,json\xab" + `{"cents":5}`},
		{withCents[Fee]{Fee{Note: "a"}, 5}, "\x82\xa1V\x81\xa4Note\xa1a\xa5,json\xb1" + `{"v":0,"cents":5}`},
		{account{Fee: shownFee{views: 3}}, "\x82\xa3Fee\x81\xa8Currency\xa0\xa5,json\xa6" + `["",3]`},
		{struct{ voucher }{voucher{"x"}}, "\x81\xa4,gob\xa1x"},
		{nestedVoucher{voucher{"x"}}, "\x82\xa1v\x80\xa4,gob\xa1x"},
		{struct {
			voucher
			shownFee
			base `msgpack:"b"`
		}{voucher: voucher{"x"}}, "\x83\xa8Currency\xa0\xa1b\x81\xa2ID\xa0\xa4,gob\xa1x"},
	} {
		row.wantWritten(t)
		row.wantRead(t)
	}
}

func TestExcludedAndEmptyFieldsAreNotStored(t *testing.T) {
	t.Parallel()
	for _, row := range []storedValue{
		{account{Token: "secret", Fee: shownFee{views: 3}}, "\x82\xa3Fee\x81\xa8Currency\xa0\xa5,json\xa6" + `["",3]`},
		{omitEmpty[time.Time]{time.Time{}.In(time.FixedZone("CET", 3600))}, "\x80"},
	} {
		row.wantWritten(t)
	}
}

func TestValueIsReadFromAnyFormThatFitsExactly(t *testing.T) {
	t.Parallel()
	type renamed struct {
		Cents int `msgpack:"cents,alias:sum,omitempty"`
	}
	type timeAndList = pair[selfCoded[time.Time], selfCoded[[]int]]
	for _, row := range []storedValue{
		{uint(5), "\xd0\x05"},
		{float32(1 << 24), "\xce\x01\x00\x00\x00"},
		{float64(1 << 53), "\xcf\x00\x20\x00\x00\x00\x00\x00\x00"},
		{float32(0.5), "\xcb\x3f\xe0\x00\x00\x00\x00\x00\x00"},
		{[]any{0.5}, "\x91\xca\x3f\x00\x00\x00"},
		{renamed{5}, "\x81\xa3sum\x05"},
		{Public{}, "\x81\xa0\x05"},
		{grade(1), "\xa1B"},
		{binaryOnly{}, "\xa1B"},
		{url.URL{Path: "/a"}, "\xa2/a"},
		{map[omitEmpty[int]]int{{1}: 5, {0}: 6}, "\x82\x81\xa1V\x01\x05\x80\x06"},
		{map[any]int{"a": 5}, "\x81\xa1a\x05"},

		{verbatim(""), "\xc7\x00\x05"},
		{extensionByte{0x81}, "\xd4\x05\x81"},
		{extensionByte{1}, "\xd5\x05\x01\x02"},
		{mapper{map[string]string{"a": "b"}}, "\xc7\x05\x05\x81\xa1a\xa1b"},
		{timeAndList{selfCoded[time.Time]{time.Unix(0x81<<24, 0)}, selfCoded[[]int]{[]int{1, 2}}}, "\x92\xd6\xff\x81\x00\x00\x00\x92\x01\x02"},
	} {
		row.wantRead(t)
	}
	if got, err := readAs[float32](t, math.NaN()); err != nil || !math.IsNaN(float64(got)) {
		t.Errorf("got %v and %v, want NaN", got, err)
	}
}

func TestStoredValueThatDoesNotFitIsUnreadable(t *testing.T) {
	t.Parallel()
	const zeros = "\x00\x00\x00\x00\x00\x00\x00\x00"
	for _, row := range []storedValue{
		{0, ""},
		{Public{}, "\x81\xa1Y\xc1"},
		{false, "\x01"},
		{0, "\xd9\x015"},
		{uint(0), "\xa15"},
		{uint8(0), "\xcd\x01\x00"},
		{0.0, "\xa15"},
		{float32(0), "\xce\x01\x00\x00\x01"},
		{[]byte{}, "\x05"},
		{net.IPMask{}, "\x05"},
		{[2]byte{}, "\xc0"},
		{[2]byte{}, "\xc4\x01a"},
		{[2]int{}, "\xc0"},
		{[]int{}, "\x91\xa15"},
		{new(int), "\xd4\x03\x00"},
		{map[int]int{}, "\x05"},
		{map[int]string{}, "\x81\xa1a\xa1b"},
		{map[int]int{}, "\x81\x01\xa1b"},
		{map[any]int{}, "\x81\x90\x01"},
		{[]any{}, "\x91\x92\xd4\x02\xff\x01"},
		{[]any{}, "\x91\x92\xd4\x02\x09\xa15"},
		{[]error{}, "\x91\x01"},
		{Public{}, "\x05"},
		{Public{}, "\x91\xa15"},
		{Public{}, "\x81\x01\x05"},
		{rejectsText{}, "\xa1a"},
		{rivalMethods{}, "\x81\xaclenientCents\xa15"},

		{Public{}, "\x81\xa5,json\xa15"},
		{Fee{}, "\x81\xa5,yaml\xa15"},
		{Fee{}, "\x81\xa5,json\xcc5"},
		{Fee{}, "\x81\xa5,json\xa1x"},
		{nestedVoucher{}, "\x81\xa1v\x81\xa4,gob\xa1x"},
		{big.Float{}, "\xc7\x00\x05"},

		{time.Time{}, "\xd7\x01" + zeros},
		{time.Time{}, "\xd6\x05" + zeros[:4]},
		{time.Time{}, "\xc7\x0c\x05" + zeros + zeros[:4]},
		{time.Time{}, "\xd8\xff" + zeros + zeros},
		{time.Time{}, "\xc7\x0c\x01" + zeros + "\x3b\x9a\xca\x00"}, // a billion nanoseconds
	} {
		row.wantUnreadable(t)
	}
}

func TestExtensionThatOnlyBeginsLikeAMapIsNotReadAsOne(t *testing.T) {
	t.Parallel()
	for _, stored := range []string{
		"\xd4\x05\xde",
		"\xd5\x05\xc0\x00",
		"\xd5\x05\x80\x00",
		"\x81\xa1\xa4\xd5\x05\x80\x00",
		"\xc7\x07\x05\x81\xa1a\xd5\x05\x80\x00",
	} {
		err := codec.MessagePack().Decode([]byte(stored), new(selfCoded[map[string]map[string]int]))
		testenv.WantMessage(t, err, "malformed")
	}
}

func TestValueThatWouldNotComeBackIsNotStored(t *testing.T) {
	t.Parallel()
	for _, value := range []any{
		verbatim("\x92\x01"),
		verbatim("\x01\x02"),
		new(verbatim),
		besideFee[*verbatim]{V: new(verbatim("\xc0"))},
		rivalMethods{lenientCents{5}, binaryOnly{}, Stamp{}},
		map[any]int{Public{}: 1},
		pair[int, chan int]{},
		withCents[float64]{math.NaN(), 5},
		withCents[shownFee]{cents: 5},
		struct {
			*Fee
			cents int
		}{cents: 5},
		struct {
			Fee
			_msgpack struct{} `msgpack:",as_array"`
		}{cents: 5},
	} {
		if got, err := store(value); err == nil {
			t.Errorf("%#v was stored as %+q, want an error", value, got)
		}
	}
}

func TestJSONChecksAValueOnlyIfItsTypeLeavesDoubt(t *testing.T) {
	t.Parallel()
	for v, want := range map[any]bool{
		5:                       true,
		(*[]any)(nil):           true,
		&Fee{Note: "lost"}:      true,
		&generatedModel{5}:      false,
		&pair[any, namedEnum]{}: false,
	} {
		if _, err := codec.JSON().Append(nil, v); (err == nil) != want {
			t.Errorf("%#v: got %v, want it stored: %t", v, err, want)
		}
	}
}

func TestWrongKindOfArgumentIsAnError(t *testing.T) {
	t.Parallel()
	for _, v := range []any{5, (*[]any)(nil)} {
		testenv.WantMessage(t, testenv.ErrorOf(codec.MessagePack().Append(nil, v)), "non-nil pointer")
		testenv.WantMessage(t, codec.MessagePack().Decode([]byte{0x90}, v), "non-nil pointer")
	}
	testenv.WantMessage(t, codec.Raw().Decode([]byte{1}, new(int)), "only []byte and string")
}

func TestZonesWithTheSameOffsetStayDistinct(t *testing.T) {
	t.Parallel()
	local := time.Unix(7, 0)
	_, offset := local.Zone()
	wantKept(t, codec.MessagePack(), []time.Time{local, local.In(time.FixedZone("A", offset)), local.In(time.FixedZone("B", offset))})
}

func TestSkippedFieldIsReportedOnlyForTheValueThatHadIt(t *testing.T) {
	t.Parallel()
	decoder := codec.MessagePack().(interface {
		DecodeSkipping(data []byte, v any) (bool, error)
	})
	// Decoders are pooled, so repeat this to reach one that was used before.
	for range 10 {
		for stored, want := range map[string]bool{"\x81\xa1Y\x05": true, "\x81\xa1X\x05": false} {
			if got, err := decoder.DecodeSkipping([]byte(stored), new(Public)); err != nil || got != want {
				t.Fatalf("%+q: got %t and %v, want %t", stored, got, err, want)
			}
		}
	}
}
