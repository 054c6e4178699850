package outcome_test

import (
	"encoding/json"
	"math"
	"net/netip"
	"reflect"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// scalar is stored as its only field.
type scalar[T any] struct{ value T }

func (s *scalar[T]) DecodeMsgpack(d *msgpack.Decoder) error { return d.Decode(&s.value) }

// currency is an object in JSON, but a string in MessagePack.
type currency string

func (c *currency) UnmarshalJSON(data []byte) error {
	var members map[string]string
	err := json.Unmarshal(data, &members)
	*c = currency(members["code"])
	return err
}

// fee is shown to operators with other names than its JSON has.
type fee struct {
	Cents int `json:"amount"`
	Tax   int `msgpack:"vat"`
}

func TestOperatorsResultIsReadAsJSONOrAsItIsShown(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		result string
		want   any
	}{
		{`"anything"`, struct{}{}},
		{`{"amount": 5}`, fee{Cents: 5}},
		{`{"Cents": 5, "vat": 1}`, &fee{5, 1}},
		{`[{"vat": 1}]`, []fee{{Tax: 1}}},
		{`[{"vat": 1}]`, [1]fee{{Tax: 1}}},
		{`{"a": {"vat": 1}}`, map[string]fee{"a": {Tax: 1}}},
		{`{"true": 5}`, map[bool]int{true: 5}},
		{`"AQI="`, [2]byte{1, 2}},
		{`"CgAAAQ=="`, netip.MustParseAddr("10.0.0.1")},
		{`"-Inf"`, math.Inf(-1)},
		{`5`, scalar[int]{5}},
		{`"9.99"`, scalar[any]{"9.99"}},
		{`"USDT"`, currency("USDT")},
		{`[{"Cents": 5}]`, [1]sdkCharge{{Cents: 5}}},
		{`{"Cents": 5}`, sdkRefund{Cents: 5}},
		{`{"amount": 5, "Body": "ignored"}`, sdkRefund{Cents: 5}},
		{`{"Cents": 5, "Fee": {"vat": 1}}`, bill{Cents: 5, Fee: fee{Tax: 1}}},
	} {
		got := reflect.New(reflect.TypeOf(row.want))
		err := outcome.DecodeFromOperator([]byte(row.result), got.Interface())
		if err != nil || !reflect.DeepEqual(got.Elem().Interface(), row.want) {
			t.Errorf("%s: got %#v and %v, want %#v", row.result, got.Elem(), err, row.want)
		}
	}

	var rate float64
	if err := outcome.DecodeFromOperator([]byte(`"NaN"`), &rate); err != nil || !math.IsNaN(rate) {
		t.Errorf("got %v and %v, want NaN", rate, err)
	}
}

type bill struct {
	*item
	Cents     int `json:"total"`
	Discount  int `json:"cents"`
	Fee       fee
	Fees      map[int]int
	Lines     []int
	Split     [2]fee
	Rate      float64
	Note      string
	Signature []byte
	Checksum  [2]byte
	paid      bool //nolint:unused // an operator can't set it
}

func TestOperatorsResultIsRejectedIfAnyPartDoesNotFit(t *testing.T) {
	t.Parallel()
	for _, result := range []string{
		`{} {}`, `{"Totl": 5}`, `{"paid": true}`, `{"ID": "a"}`,
		`{"Fees": {"1": "five"}}`, `{"Fees": {"one": 5}}`, `{"Fees": [5]}`,
		`{"Lines": [5, "six"]}`, `{"Lines": [5.5]}`, `{"Lines": {"1": 5}}`, `{"Split": [{"vat": 1}]}`,
		`{"Rate": "0.5"}`, `{"Rate": "1e999"}`, `{"Rate": [5]}`, `{"Note": true}`,
		`{"Signature": "not base64"}`, `{"Checksum": "ab"}`,
	} {
		var got bill
		if err := outcome.DecodeFromOperator([]byte(result), &got); err == nil {
			t.Errorf("%s was accepted as %+v", result, got)
		}
	}
}

func TestStoredOutcomeShowsWhereItCameFrom(t *testing.T) {
	t.Parallel()
	for plain, want := range map[string]struct{ byOperator, onlyCommitted bool }{
		"\x01\x00\x01\x04json\x00\x005":        {byOperator: true},
		"\x01\x00\x02\x00\x00\x09committed":    {byOperator: true},
		"\x01\x00\x03\x00\x00\x09committed":    {onlyCommitted: true},
		"\x01\x00\x01\x04json\x03int\x005":     {},
		"\x01\x00\x01\x03raw\x00\x005":         {},
		"\x01\x00\x02\x04json\x00\x08declined": {},
		omittedResult:                          {},
	} {
		stored := envelope.Close([]byte(plain))
		byOperator := outcome.EnteredByOperator(stored)
		onlyCommitted := new(outcome.Format).IsOnlyCommitted(paymentKey, stored)
		if byOperator != want.byOperator || onlyCommitted != want.onlyCommitted {
			t.Errorf("%q: got %t and %t, want %+v", plain, byOperator, onlyCommitted, want)
		}
	}
}

// sdkCharge ignores unknown names, as most types with their own UnmarshalJSON do.
type sdkCharge struct {
	ID    string `json:"id"`
	Cents int    `json:"amount"`
}

// sdkRefund also has fields that JSON skips, under names that are easy to confuse with the others.
type sdkRefund struct {
	cents  int //nolint:unused // only its name matters
	amount int //nolint:unused // only its name matters

	Cents   int    `json:"amount"`
	Reasons []int  `json:"reasons"`
	Body    string `json:"-"`
}

func (r *sdkRefund) UnmarshalJSON(data []byte) error {
	type plain sdkRefund
	return json.Unmarshal(data, (*plain)(r))
}

func (c *sdkCharge) UnmarshalJSON(data []byte) error {
	type plain sdkCharge
	return json.Unmarshal(data, (*plain)(c))
}

func TestOwnUnmarshalJSONDoesNotReadTheShownFormAsZero(t *testing.T) {
	t.Parallel()
	type order struct{ Charges map[string][]*sdkCharge }
	want := order{map[string][]*sdkCharge{"a": {{"ch_1", 500}}}}
	for _, charge := range []string{`{"ID":"ch_1","Cents":500}`, `{"id":"ch_1","amount":500,"object":"charge"}`} {
		var got order
		err := outcome.DecodeFromOperator([]byte(`{"Charges":{"a":[`+charge+`]}}`), &got)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v and %v, want 500 cents", charge, got.Charges["a"][0], err)
		}
	}
}

func TestStepRefusesAMisspelledNameThatItsOwnUnmarshalJSONIgnores(t *testing.T) {
	t.Parallel()
	for result, wantRefusal := range map[string]bool{
		`{"id":"ch_1","amont":500}`: true, `{"id":"ch_1","amount":0,"object":"charge"}`: false, `{"ID":"ch_1","Cents":0}`: false,
	} {
		var got sdkCharge
		if err := outcome.DecodeFromOperator([]byte(result), &got); err != nil {
			t.Fatal(err)
		}
		if err := outcome.CheckAllFieldsGiven([]byte(result), &got); (err != nil) != wantRefusal {
			t.Errorf("%s: got %v, want a refusal: %t", result, err, wantRefusal)
		}
	}
}

func TestStepsResultMustHaveEveryFieldThatJSONWrites(t *testing.T) {
	t.Parallel()
	for result, wantRefusal := range map[string]bool{
		`{"Cents":0,"Reasons":[1]}`: false, `{"Reasons":[1]}`: true, `{"Cents":5}`: true,
		`{"Cents":0,"why":[1]}`: false, // the type's own UnmarshalJSON may know another name
	} {
		got := sdkRefund{Reasons: []int{1}}
		if err := outcome.CheckAllFieldsGiven([]byte(result), &got); (err != nil) != wantRefusal {
			t.Errorf("%s: got %v, want a refusal: %t", result, err, wantRefusal)
		}
	}
}
