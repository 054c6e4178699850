package codec_test

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
)

type (
	streamedMask  struct{ Token string }
	streamedCents struct{ cents int }
	wrappedCents  struct{ streamedCents }
	dayKey        struct{ time.Time }
	sdkHold       struct {
		Lasts time.Duration `json:"lasts,format:nano"`
	}
)

func (streamedMask) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.String("****"))
}

func (c streamedCents) MarshalJSONTo(e *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(e, c.cents)
}

func (c *streamedCents) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &c.cents)
}

func (d dayKey) MarshalText() ([]byte, error) { return []byte(d.Format(time.DateOnly)), nil }
func (d *dayKey) UnmarshalText(text []byte) (err error) {
	d.Time, err = time.Parse(time.DateOnly, string(text))
	return err
}

func (*sdkHold) UnmarshalJSON([]byte) error { return nil }

// In both of these types, encoding/json ignores the first method.
type (
	quotedNumber struct{ json.Number }
	labeledCents struct{ Cents int } //nolint:recvcheck // the mixed receivers are the point
)

func (n quotedNumber) MarshalJSON() ([]byte, error) { return json.Marshal(n.String()) }

func (labeledCents) AppendText(b []byte) ([]byte, error) { return append(b, "cents"...), nil }
func (c *labeledCents) MarshalJSON() ([]byte, error)     { return json.Marshal(c.Cents) }
func (c *labeledCents) UnmarshalJSON(data []byte) error  { return json.Unmarshal(data, &c.Cents) }

func TestJSONRefusesMethodsAndTagsThatLoseData(t *testing.T) {
	t.Parallel()
	type (
		quote struct {
			json.Number

			Currency string
		}
		inlineTime struct {
			At time.Time `json:",embed"`
		}
		inlineTwin struct {
			Token string
			Inner struct{ Token string } `json:",embed"`
		}
	)
	for advice, value := range map[string]any{
		"encoding: MarshalJSONTo, decoding: none": streamedMask{},
		"omits Currency":             quote{},
		"give it its own AppendText": map[dayKey]int{},
		"remove the format option":   []*sdkHold{},
		"remove the embed option":    inlineTime{},
		`stored as "Token"`:          inlineTwin{},
	} {
		if err := checkJSONType(value); !errors.Is(err, codec.ErrUnsupportedType) || !strings.Contains(err.Error(), advice) {
			t.Errorf("%T: got %v, want ErrUnsupportedType with %q", value, err, advice)
		}
	}
}

func TestJSONAcceptsMatchingNewMethods(t *testing.T) {
	t.Parallel()
	for _, value := range []any{
		streamedCents{}, wrappedCents{}, dayKey{}, quotedNumber{}, labeledCents{},
		json.Number(""), struct{ json.Number }{}, map[json.Number]int{}, map[netip.Addr]int{}, map[time.Time]int{},
	} {
		if err := checkJSONType(value); err != nil {
			t.Errorf("%T: %v", value, err)
		}
	}
}

// currencyCode cleans up what it decodes, and needs no method to encode itself.
type currencyCode string

func (c *currencyCode) UnmarshalText(text []byte) error {
	*c = currencyCode(strings.ToUpper(string(text)))
	return nil
}

func (c *currencyCode) UnmarshalJSON(data []byte) error {
	return c.UnmarshalText(data[1 : len(data)-1])
}

func TestJSONStoresAStringKeyThatOnlyDecodesItselfUnlessItChanges(t *testing.T) {
	t.Parallel()
	if err := checkJSONType(map[currencyCode]int{}); err != nil {
		t.Error(err)
	}
	for code, wantStored := range map[currencyCode]bool{"EUR": true, "eur": false} {
		if _, err := codec.JSON().Append(nil, &map[currencyCode]int{code: 5}); (err == nil) != wantStored {
			t.Errorf("%s: got the error %v, want it stored: %v", code, err, wantStored)
		}
	}
}

func checkJSONType(value any) error {
	checker, _ := codec.JSON().(codec.TypeChecker)
	return checker.CheckType(reflect.TypeOf(value))
}
