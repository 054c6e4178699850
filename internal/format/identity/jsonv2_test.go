package identity_test

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

// A document type determines the JSON of the containers below, whatever they hold.
type (
	document interface{ json() string }

	asObject    struct{}
	asLongList  struct{}
	asEmptyList struct{}
	asString    struct{}
	asEscape    struct{}
	asFields    struct{}
)

func (asObject) json() string    { return `{"a":[1],"b":{"c":2}}` }
func (asLongList) json() string  { return `[[1,2],{"a":1},3]` }
func (asEmptyList) json() string { return `[]` }
func (asString) json() string    { return `"text"` }
func (asEscape) json() string    { return `{"a":["\ufffd"]}` }
func (asFields) json() string {
	return `{"List":{"a":1},"Map":[1,2],"Array":[1,2,3],"Any":{"a":[1,2]}}`
}

func write[D document](e *jsontext.Encoder) error {
	var d D
	return e.WriteValue(jsontext.Value(d.json()))
}

type (
	point struct{ X, Y int }

	listAs[D document]      []any
	arrayAs[D document]     [1]any
	mapAs[D document]       map[string]any
	pointMapAs[D document]  map[point]any
	anyMapAs[D document]    map[any]any
	funcAs[D document]      func() any
	byPointerAs[D document] []any
	structAs[D document]    struct {
		List  []any
		Map   map[string]any
		Array [1]any
		Any   any
	}
)

func (listAs[D]) MarshalJSONTo(e *jsontext.Encoder) error       { return write[D](e) }
func (arrayAs[D]) MarshalJSONTo(e *jsontext.Encoder) error      { return write[D](e) }
func (mapAs[D]) MarshalJSONTo(e *jsontext.Encoder) error        { return write[D](e) }
func (pointMapAs[D]) MarshalJSONTo(e *jsontext.Encoder) error   { return write[D](e) }
func (anyMapAs[D]) MarshalJSONTo(e *jsontext.Encoder) error     { return write[D](e) }
func (funcAs[D]) MarshalJSONTo(e *jsontext.Encoder) error       { return write[D](e) }
func (*byPointerAs[D]) MarshalJSONTo(e *jsontext.Encoder) error { return write[D](e) }
func (structAs[D]) MarshalJSONTo(e *jsontext.Encoder) error     { return write[D](e) }

func containersAs[D document]() []any {
	return []any{
		listAs[D]{time.Unix(0, 0)}, listAs[D](nil), arrayAs[D]{[]any{}}, mapAs[D]{"a": map[string]any{}, "b": []any{1}},
		pointMapAs[D]{{1, 2}: 3}, anyMapAs[D]{nil: 1, true: 2, 1.5: 3}, funcAs[D](nil), &byPointerAs[D]{1},
		structAs[D]{List: []any{1}, Map: map[string]any{"a": 1}, Any: []any{1}},
	}
}

func TestNoShapeOfJSONMakesAFingerprintPanic(t *testing.T) {
	t.Parallel()
	for name, containers := range map[string][]any{
		"object": containersAs[asObject](), "long list": containersAs[asLongList](), "empty list": containersAs[asEmptyList](),
		"string": containersAs[asString](), "fields": containersAs[asFields](), "escape": containersAs[asEscape](),
	} {
		for _, container := range containers {
			t.Run(fmt.Sprintf("%s/%T", name, container), func(t *testing.T) {
				t.Parallel()
				inMap := map[string]any{"value": container}
				for _, request := range []any{container, []any{container}, inMap, struct{ Inner struct{ hidden any } }{struct{ hidden any }{container}}} {
					if _, err := identity.Fingerprint(nil, request); err != nil && name != "escape" {
						t.Errorf("%T: %v", request, err)
					}
				}
				// Not every document has this member, so an error is fine.
				_, _ = identity.Fingerprint(nil, inMap, "value.a")
			})
		}
	}
}

type sku struct{ Number int }

func (s sku) AppendText(b []byte) ([]byte, error) { return fmt.Appendf(b, "sku-%d", s.Number), nil }

func TestValuesUnderTheNewKindsOfMapKeysAreCompared(t *testing.T) {
	t.Parallel()
	type amount struct{ cents int }
	for name, request := range map[string]func(cents int) any{
		"AppendText": func(cents int) any { return map[sku]amount{{7}: {cents}} },
		"float":      func(cents int) any { return map[float64]amount{1.5: {cents}} },
	} {
		one, err := identity.Fingerprint(nil, request(1))
		testenv.Must(t, err)
		other, err := identity.Fingerprint(nil, request(2))
		testenv.Must(t, err)
		if bytes.Equal(one.Current, other.Current) {
			t.Errorf("%s: different amounts have the same fingerprint", name)
		}
	}
}

// encoding/json calls neither of these methods in the test below, so it encodes the text itself.
type (
	note  struct{ Text string }
	label string
)

func (*note) MarshalJSON() ([]byte, error) { return []byte(`"note"`), nil }
func (label) MarshalJSON() ([]byte, error) { return []byte(`"label"`), nil }

func TestInvalidUTF8IsRejectedWhereMarshalJSONIsNotCalled(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]func(text string) any{
		"pointer receiver":          func(text string) any { return note{text} },
		"pointer receiver in a map": func(text string) any { return map[string]note{"a": {text}} },
		"map key":                   func(text string) any { return map[label]int{label(text): 1} },
	} {
		if _, err := identity.Fingerprint(nil, request("M\xfcller")); err == nil {
			t.Errorf("%s: invalid UTF-8 was accepted", name)
		}
		if _, err := identity.Fingerprint(nil, request("M\uFFFDller")); err != nil {
			t.Errorf("%s: valid text was rejected: %v", name, err)
		}
	}
}

type asEscapeInList struct{}

func (asEscapeInList) json() string { return `["\ufffd"]` }

func TestJSONOfAnotherShapeIsComparedAsWrittenUnlessItMayHideInvalidText(t *testing.T) {
	t.Parallel()
	// Without the amount, nothing would need correcting, and the original JSON would be hashed.
	corrected := []any{pointMapAs[asObject]{{1, 2}: 3}, structAs[asString]{}, Amount{5}}
	wantComparedAs(t, `[{"a": [1], "b": {"c": 2}}, "text", {"\u0000cents": 5}]`, corrected)

	for _, request := range []any{listAs[asEscape]{}, listAs[asEscapeInList]{}, mapAs[asEscapeInList]{}} {
		wantRejected(t, "invalid UTF-8", request)
	}
}

type mapOf[V any] map[string]V

func (mapOf[V]) MarshalJSONTo(e *jsontext.Encoder) error { return write[asObject](e) }

func TestMapWithNothingToCorrectGainsNoMemberForAKeyThatItsJSONOmits(t *testing.T) {
	t.Parallel()
	type padded struct {
		Sum int
		_   int
	}
	for _, plain := range []any{mapOf[int]{"z": 0}, mapOf[Net]{"z": {}}, mapOf[padded]{"z": {}}, mapOf[ownVersion]{"z": {}}} {
		wantComparedAs(t, `[{"a": [1], "b": {"c": 2}}, {"\u0000cents": 5}]`, []any{plain, Amount{5}})
	}
}

type (
	asEmptyName         struct{}
	asEscapeInEmptyName struct{}
)

func (asEmptyName) json() string         { return `{"":{}}` }
func (asEscapeInEmptyName) json() string { return `{"":"\ufffd"}` }

func TestKeyWithoutANameIsNotMistakenForTheEmptyName(t *testing.T) {
	t.Parallel()
	wantComparedAs(t, `{"value.": {}}`, of(pointMapAs[asEmptyName]{{1, 2}: Amount{5}}), "value.")
	wantRejected(t, "invalid UTF-8", pointMapAs[asEscapeInEmptyName]{{1, 2}: jsontext.Value(`1`)})
}

func TestInheritedMarshalerIsReportedOnlyIfItHidesAComparedField(t *testing.T) {
	t.Parallel()
	type excluded struct {
		json.Number

		Quote besideNumber[int] `json:"-"`
	}
	quote := besideNumber[int]{"5", 7}
	for name, test := range map[string]struct {
		request any
		fields  []string
		notices int
	}{
		"request":        {quote, nil, 1},
		"twice":          {[]any{quote, &quote}, nil, 1},
		"listed field":   {of(quote), []string{"value"}, 1},
		"unlisted field": {of(quote), []string{"to"}, 0},
		"excluded field": {excluded{"5", quote}, nil, 0},
		"no other field": {struct{ json.Number }{"5"}, nil, 0},
		"time":           {besideTime{Extra: 7}, nil, 0},
		"address":        {besideAddress[int]{Value: 7}, nil, 0},
	} {
		if got := fingerprints(t, test.request, test.fields...).Ignored; len(got) != test.notices {
			t.Errorf("%s: got the notices %q, want %d", name, got, test.notices)
		}
	}
	wantComparedAs(t, `[{"a": [1], "b": {"c": 2}}, {"\u0000cents": 5}]`, []any{mapOf[besideNumber[int]]{"z": quote}, Amount{5}})
}
