package outcome

import (
	"encoding/json"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestInputIsWholeUnlessAValueIsDropped(t *testing.T) {
	t.Parallel()
	type item struct{ Name string }
	type newItem struct {
		Name  string
		Count int
	}
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		old, err := c.Append(nil, &[]item{{"tea"}})
		testenv.Must(t, err)
		for count := range 2 {
			newer, err := c.Append(nil, &[]newItem{{"tea", count}})
			testenv.Must(t, err)
			testenv.Must(t, CheckWhole(c.Name(), old, newer))
			if err := CheckWhole(c.Name(), newer, old); (err == nil) != (count == 0) {
				t.Errorf("%s: dropping a count of %d returned %v, want an error unless it is 0", c.Name(), count, err)
			}
		}
	}
}

func TestRenamedFieldIsWholeOnlyIfItsValueHasArrived(t *testing.T) {
	t.Parallel()
	type fields = map[string]any
	for name, c := range map[string]struct {
		stored, again fields
		whole         bool
	}{
		"renamed":                    {fields{"Sum": 5}, fields{"Amount": 5}, true},
		"renamed with a part":        {fields{"Sum": fields{"N": 5}}, fields{"Amount": fields{"Cents": 5}}, true},
		"another value":              {fields{"Sum": 5}, fields{"Amount": 6}, false},
		"another value in a part":    {fields{"Sum": fields{"N": 5}}, fields{"Amount": fields{"N": 6}}, false},
		"a part is dropped":          {fields{"Sum": fields{"N": 5, "M": 6}}, fields{"Amount": fields{"N": 5}}, false},
		"the other field was stored": {fields{"Sum": 5, "Amount": 5}, fields{"Amount": 5}, false},
		"two fields with one value":  {fields{"Sum": 5, "Fee": 5}, fields{"Amount": 5}, false},
	} {
		stored, err := json.Marshal(c.stored)
		testenv.Must(t, err)
		again, err := json.Marshal(c.again)
		testenv.Must(t, err)
		if err := CheckWhole(codec.JSON().Name(), stored, again); (err == nil) != c.whole {
			t.Errorf("%s: got %v, want whole: %v", name, err, c.whole)
		}
	}
}

func TestDroppedValueIsFoundInEveryEncoding(t *testing.T) {
	t.Parallel()
	const (
		field    = "\xa1a\x05"
		zeroTime = "\xc7\x0c\x01\xff\xff\xff\xf1\x88\x6e\x09\x00\x00\x00\x00\x00"
	)
	for _, row := range []struct {
		codec, stored, again string
		whole                bool
	}{
		{"msgpack", "\xde\x00\x01" + field, "\x80", false},
		{"msgpack", "\xdf\x00\x00\x00\x01" + field, "\x80", false},
		{"msgpack", "\xdc\x00\x01\x81" + field, "\x91\x80", false},
		{"msgpack", "\xdd\x00\x00\x00\x01\x81" + field, "\x91\x80", false},
		{"msgpack", "\x82\x01\x81" + field + "\x02\x80", "\x82\x01\x80\x02\x80", false},
		{"msgpack", "\x81\xa1a\xd6\xff\x00\x00\x00\x07", "\x80", false},
		{"msgpack", "\x81\xa1a\xd4\x03\x00", "\x80", false},
		{"msgpack", "\x81\xa1a" + zeroTime, "\x80", true},
		{"json", `{"a": [5, 0]}`, `{}`, false},
		{"json", `{"a": null}`, `{}`, true},
		{"json", `{"a": 5}`, `"5"`, true},
		{"json", `{"a": 5}`, `""`, false},
		{"json", `{"a": "0"}`, `{"b": 0}`, false},
		{"json", `{"a": [5, 0]}`, `{"b": [5, 0]}`, true},
		{"other", "ab", "a", false},
		{"other", "ab", "ba", true},
		{"other", "1x", "1", false},
		{"other", `[1, 2]`, `[1,2]`, true},
		{"other", `[1, 2]`, `[1]`, false},
	} {
		if err := CheckWhole(row.codec, []byte(row.stored), []byte(row.again)); (err == nil) != row.whole {
			t.Errorf("%s: %+q became %+q: got %v, want whole: %t", row.codec, row.stored, row.again, err, row.whole)
		}
	}
}
