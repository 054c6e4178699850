package shape_test

import (
	"database/sql/driver"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/idem-go/idem/internal/value/shape"
)

// nullJSON resembles sqlboiler's null.JSON, and jsonText resembles sqlx's JSONText.
type (
	nullJSON struct {
		JSON  []byte
		IsSet bool
	}
	jsonText []byte
)

func (n nullJSON) Value() (driver.Value, error) { return jsonText(n.JSON).Value() }
func (n nullJSON) MarshalJSON() ([]byte, error) { return jsonText(n.JSON).MarshalJSON() }

func (j jsonText) Value() (driver.Value, error) {
	if string(j) == "null" || len(j) == 0 {
		return nil, nil //nolint:nilnil // that's NULL
	}
	return []byte(j), nil
}

func (j jsonText) MarshalJSON() ([]byte, error) {
	if len(j) == 0 {
		return []byte("null"), nil
	}
	return j, nil
}

// emptyIsNull is NULL only if it has no bytes, although the JSON value null is marshaled the same way.
type emptyIsNull []byte

func (e emptyIsNull) MarshalJSON() ([]byte, error) { return jsonText(e).MarshalJSON() }

func (e emptyIsNull) Value() (driver.Value, error) {
	if len(e) == 0 {
		return nil, nil //nolint:nilnil // that's NULL
	}
	return []byte(e), nil
}

// Column has a JSON column's methods, and lets a test choose what else a struct contains.
type Column[T any] struct {
	JSON  []byte
	Extra T
}

func (c Column[T]) Value() (driver.Value, error) { return c.JSON, nil }
func (c Column[T]) MarshalJSON() ([]byte, error) { return c.JSON, nil }

// These types each lack one thing that a JSON column has.
type (
	withoutMarshaler []byte
	withoutValue     []byte
	withOtherValue   struct{ JSON []byte }
	withBareValue    []byte
	withParameter    []byte
	withHiddenFlag   struct {
		JSON  []byte
		isSet bool
	}
	withoutBytes    []int
	withOmittedData struct {
		Data []byte `json:"-"`
	}
)

func (w withoutMarshaler) Value() (driver.Value, error) { return []byte(w), nil }
func (w withoutValue) MarshalJSON() ([]byte, error)     { return w, nil }
func (w withOtherValue) Value() ([]byte, error)         { return w.JSON, nil }
func (w withOtherValue) MarshalJSON() ([]byte, error)   { return w.JSON, nil }
func (w withBareValue) Value() driver.Value             { return []byte(w) }
func (w withBareValue) MarshalJSON() ([]byte, error)    { return w, nil }
func (w withParameter) Value(int) (driver.Value, error) { return []byte(w), nil }
func (w withParameter) MarshalJSON() ([]byte, error)    { return w, nil }
func (w withHiddenFlag) Value() (driver.Value, error)   { return w.isSet, nil }
func (w withHiddenFlag) MarshalJSON() ([]byte, error)   { return w.JSON, nil }
func (w withoutBytes) Value() (driver.Value, error)     { return len(w), nil }
func (w withoutBytes) MarshalJSON() ([]byte, error)     { return json.Marshal([]int(w)) }
func (w withOmittedData) Value() (driver.Value, error)  { return w.Data, nil }

// nullBool has a JSON column's methods but only flags, so its own Equal decides.
type nullBool struct{ Bool, Valid bool }

func (n nullBool) Value() (driver.Value, error) { return n.Valid && n.Bool, nil }
func (n nullBool) MarshalJSON() ([]byte, error) { return json.Marshal(n.Valid && n.Bool) }
func (n nullBool) MarshalText() ([]byte, error) { return n.MarshalJSON() }
func (n nullBool) Equal(other nullBool) bool    { return n == other || !n.Valid && !other.Valid }

func TestOnlyAJSONColumnMayChangeItsSpellingWithoutALoss(t *testing.T) {
	t.Parallel()
	loose, compact := []byte(`{ "a": 1 }`), []byte(`{"a":1}`)
	for name, row := range map[string]struct {
		a, b     any
		wantLost bool
	}{
		"spaces":                      {jsonText(loose), jsonText(compact), false},
		"spaces beside a flag":        {nullJSON{loose, true}, nullJSON{compact, true}, false},
		"two forms of NULL":           {nullJSON{}, nullJSON{JSON: []byte("null")}, false},
		"spaces beside equal data":    {Column[[]byte]{loose, []byte("a")}, Column[[]byte]{compact, []byte("a")}, false},
		"a copy of the JSON, or none": {Column[[]byte]{compact, loose}, Column[[]byte]{compact, nil}, false},
		"equal invalid JSON":          {jsonText("{"), jsonText("{"), false},
		"two forms of a NULL flag":    {nullBool{Bool: true}, nullBool{}, false},

		"another value":      {jsonText(compact), jsonText(`{"a":2}`), true},
		"a value and none":   {Column[bool]{JSON: compact}, Column[bool]{JSON: []byte{}}, true},
		"another flag":       {nullJSON{loose, true}, nullJSON{compact, false}, true},
		"NULL and JSON null": {emptyIsNull{}, emptyIsNull("null"), true},
		"other data":         {Column[[]byte]{loose, []byte("7")}, Column[[]byte]{compact, nil}, true},

		"a field with text":      {Column[string]{loose, "a"}, Column[string]{compact, "a"}, true},
		"an unexported flag":     {withHiddenFlag{loose, true}, withHiddenFlag{compact, true}, true},
		"no MarshalJSON":         {withoutMarshaler(loose), withoutMarshaler(compact), true},
		"no Value":               {withoutValue(loose), withoutValue(compact), true},
		"Value of another type":  {withOtherValue{loose}, withOtherValue{compact}, true},
		"Value without an error": {withBareValue(loose), withBareValue(compact), true},
		"Value with a parameter": {withParameter(loose), withParameter(compact), true},
		"no bytes":               {withoutBytes{1}, withoutBytes{2}, true},
		"bytes that JSON omits":  {withOmittedData{[]byte("{}")}, withOmittedData{}, true},
	} {
		for _, pair := range [][2]any{{row.a, row.b}, {row.b, row.a}} {
			if _, lost := (shape.Comparison{Thorough: true}).Loss(reflect.ValueOf(pair[0]), reflect.ValueOf(pair[1])); lost != row.wantLost {
				t.Errorf("%s: %s became %s, and got a loss: %t, want %t", name, pair[0], pair[1], lost, row.wantLost)
			}
		}
	}
}
