package outcome_test

import (
	"encoding/json"
	"math"
	"net"
	"net/url"
	"reflect"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
)

func TestAnotherSpellingOfAValueIsNoLoss(t *testing.T) {
	t.Parallel()
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		values := []any{&struct{ IP net.IP }{net.IP{192, 0, 2, 1}}, &struct{ Body json.RawMessage }{json.RawMessage(`{ "a": "<b>" }`)}}
		if c == codec.MessagePack() {
			values = append(values, &struct{ Link *url.URL }{&url.URL{Scheme: "HTTPS", Host: "shop.example", Path: "orders"}})
		}
		for _, v := range values {
			known, err := outcome.NewType(c, reflect.TypeOf(v).Elem(), "result")
			testenv.Must(t, err)
			format := outcome.Format{MaxResult: math.MaxInt}
			if _, _, loss, err := format.ResultAndLoss(driver.Key{}, known, v); err != nil || loss != (outcome.Loss{}) {
				t.Errorf("%s, %T: got %+v, %v; want no loss", c.Name(), v, loss, err)
			}
		}
	}
}

func TestSameDataIgnoresOnlyTheSpelling(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b string
		want bool
	}{
		"two forms of no bytes":  {"\x81\xa1M\xc4\x00", "\x81\xa1M\xc5\x00\x00", true},
		"no bytes and some":      {"\x81\xa1M\xc4\x01a", "\x81\xa1M\xc5\x00\x00", false},
		"a number and its text":  {"\x81\xa1M\x05", "\x81\xa1M\xa15", false},
		"an additional field":    {"\x81\xa1M\x05", "\x82\xa1M\x05\xa1N\x05", false},
		"different extensions":   {"\x91\xd4\x01\x01", "\x91\xd4\x01\x02", false},
		"a list in a new order":  {"\x92\x01\x02", "\x92\x02\x01", false},
		"fields in a new order":  {"\x82\xa1M\x01\xa1N\x02", "\x82\xa1N\x02\xa1M\x01", true},
		"nil and an empty value": {"\x91\xc0", "\x91\x90", false},
	} {
		if got := outcome.SameData(codec.MessagePack().Name(), []byte(c.a), []byte(c.b)); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
