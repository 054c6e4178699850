package outcome_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
)

// delay puts a value with methods in its interface.
type delay struct{ Length fmt.Stringer }

func (d *delay) UnmarshalJSON([]byte) error {
	d.Length = time.Second
	return nil
}

func TestInterfacesInAnOperatorsResultTakeTheirValuesFromTheTypedCopy(t *testing.T) {
	t.Parallel()
	const cents = -500 // in JSON alone, it would become a float64
	type (
		members = map[string]any
		line    struct {
			Cents any `json:"amount"`
			Note  any
			Count int
		}
		swapped struct {
			Total any `json:"Net"` //nolint:tagliatelle // it has to be the name of the next field
			Net   any `json:"rest"`
		}
		similar struct {
			Net   any `json:"fee"`
			Gross any `json:"FEE"` //nolint:tagliatelle // it has to differ only in case
		}
		shadowed struct {
			cents any //nolint:unused // it only has the name that the operator entered
			Cents any
		}
		overriding struct {
			*line

			Total any `json:"amount"`
		}
	)

	for name, row := range map[string]struct{ entered, typed, want any }{
		"JSON name":          {members{"amount": cents, "Count": 2}, nil, line{Cents: cents, Count: 2}},
		"shown name":         {members{"Cents": cents}, nil, &line{Cents: cents}},
		"another case":       {members{"AMOUNT": cents, "note": cents}, nil, line{Cents: cents, Note: cents}},
		"both kinds of name": {members{"Net": cents}, nil, swapped{Total: cents}},
		"similar names":      {members{"Fee": cents}, nil, similar{Net: cents}},
		"unexported name":    {members{"cents": cents}, nil, shadowed{Cents: cents}},
		"nil embedded field": {members{"amount": cents}, nil, overriding{Total: cents}},
		"list":               {[]any{cents, "a"}, nil, []any{cents, "a"}},
		"map":                {members{"7": members{"amount": cents, "Count": 2}}, nil, map[int]line{7: {Cents: cents, Count: 2}}},
		"methods":            {members{"Length": cents}, nil, delay{time.Second}},

		"null in the result":    {members{"Note": nil}, members{"Note": cents}, line{}},
		"null in the copy":      {members{"Note": "a"}, members{"Note": nil}, line{Note: "a"}},
		"keys only in the copy": {members{"0": "a"}, members{"1": cents, "one": cents}, map[int]any{0: "a"}},
	} {
		if row.typed == nil {
			row.typed = row.entered
		}
		entered, err := json.Marshal(row.entered)
		testenv.Must(t, err)
		typed, err := msgpack.Marshal(row.typed)
		testenv.Must(t, err)

		got := reflect.New(reflect.TypeOf(row.want))
		err = outcome.DecodeOperatorOutcome(&envelope.Outcome{Payload: entered, Text: string(typed)}, got.Interface())
		if err != nil || !reflect.DeepEqual(got.Elem().Interface(), row.want) {
			t.Errorf("%s: got %#v and %v, want %#v", name, got.Elem(), err, row.want)
		}
	}
}

func TestOperatorsResultIsUnreadableIfEitherOfItsFormsIs(t *testing.T) {
	t.Parallel()
	const five = "\x05"
	for _, o := range []envelope.Outcome{{Payload: []byte(`"five"`), Text: five}, {Payload: []byte(`5`), Text: "\xc1"}} {
		if err := outcome.DecodeOperatorOutcome(&o, new(int)); err == nil {
			t.Errorf("%s was accepted with the typed copy %q", o.Payload, o.Text)
		}
	}
	testenv.Must(t, outcome.DecodeOperatorOutcome(&envelope.Outcome{Payload: []byte(`5`)}, new(int)))
}
