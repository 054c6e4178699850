// Released programs stored the fingerprints in these tables, so never change a row to match new
// code.

package identity_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/big"
	"reflect"
	"sync"
	"testing"
	"time"
	"unsafe"
)

// These types write JSON that resembles their content, but mustn't be corrected as if it were.
type (
	ownList    []Amount
	ownObject  struct{ Fee Amount }
	ownDate    time.Time
	ownVersion struct{}
	ownLocked  struct {
		Sum int
		_   sync.Mutex
	}
)

func (*ownList) MarshalJSON() ([]byte, error)   { return []byte(`[{}]`), nil }
func (*ownObject) MarshalJSON() ([]byte, error) { return []byte(`{"Fee": {}}`), nil }
func (*ownDate) MarshalJSON() ([]byte, error)   { return []byte(`"today"`), nil }
func (ownVersion) MarshalJSON() ([]byte, error) { return []byte(`"v1"`), nil }
func (*ownLocked) MarshalJSON() ([]byte, error) { return []byte(`"locked"`), nil }

// An embedded pointer makes Sum addressable, so encoding/json calls its method.
type (
	HasSum         struct{ Sum ownObject }
	ViaPointer     struct{ *HasSum }
	viaTwoEmbedded struct{ ViaPointer }
)

type besideHidden[T, H any] struct {
	Shown  T
	hidden H
}

func TestUnusualTypesKeepTheirFingerprints(t *testing.T) {
	t.Parallel()
	type (
		callback  func()
		amount    Amount
		Amounts   []Amount
		Any       struct{ Fee Amount }
		TaggedSum struct {
			Total int `json:"Sum"` //nolint:tagliatelle // it must collide with a field's name
		}
	)
	const five = `{"\u0000cents": 5}`
	for _, row := range []struct {
		value any
		doc   string
	}{
		{map[slog.Level]Amount{slog.LevelWarn: {5}}, `{"WARN": ` + five + `}`},
		{map[*big.Int]Amount{nil: {5}, big.NewInt(7): {5}}, `{"": ` + five + `, "7": ` + five + `}`},
		{new([1]ownObject), `[{"Fee": {}}]`},
		{viaTwoEmbedded{ViaPointer{&HasSum{}}}, `{"Sum": {"Fee": {}}}`},
		{&ownList{{5}}, `[{}]`},
		{ownObject{Amount{5}}, `{"Fee": ` + five + `}`},
		{ownLocked{Sum: 5}, `{"Sum": 5}`},
		{new(ownDate), `"today"`},
		{[]json.Marshaler{time.Unix(7, 0).In(time.FixedZone("CET", 3600))}, `["1970-01-01T00:00:07Z"]`},
		{[]context.Context{context.Background()}, `[{}]`},
		{[]fmt.Stringer{time.May}, `[{"\u0000Month": 5}]`},
		{[]fmt.Stringer{noFields{}}, `[{"\u0000noFields": {}}]`},
		{&[]any{connection{sent: 5}}[0], `{"\u0000sent": 5}`},
		{Any{Amount{5}}, `{"Fee": ` + five + `}`},
		{struct{ Amounts }{Amounts{{5}}}, `{"Amounts": [` + five + `]}`},
		{besideHidden[*Net, int]{nil, 5}, `{"Shown": null, "\u0000hidden": 5}`},
		{besideHidden[int, func()]{}, `{"Shown": 0}`},
		{besideHidden[int, unsafe.Pointer]{}, `{"Shown": 0}`},
		{besideHidden[Amount, struct{}]{Shown: Amount{5}}, `{"Shown": ` + five + `}`},
		{struct {
			ownVersion
			Sum   int
			owner *Net
		}{Sum: 5}, `{"\u0000": "v1", "\u0000Sum": 5}`},
		{struct {
			ownVersion
			Sum int
		}{Sum: 5}, `{"\u0000": "v1", "\u0000Sum": 5}`},
		{struct {
			slog.Level
			cents int
		}{cents: 5}, `{"\u0000Level": "INFO", "\u0000cents": 5}`},
		{struct {
			Net
			callback
			amount
			ring
		}{amount: amount{5}}, `{"Sum": 0, "\u0000amount": ` + five + `}`},
		{struct {
			TaggedSum
			Sum int
		}{TaggedSum{5}, 6}, `{"Sum": 6, "\u0000TaggedSum.Total": 5}`},
		{struct {
			Digit Amount `json:"٣"` // JSON accepts any digit in a name
		}{Amount{5}}, `{"٣": ` + five + `}`},
		{struct {
			Net
			cents  int `protobuf:"varint,1"`
			choice any `protobuf_oneof:"choice"`
		}{cents: 5, choice: 6}, `{"Sum": 0, "\u0000cents": 5, "\u0000choice": 6}`},
	} {
		wantComparedAs(t, `[`+row.doc+`]`, []any{row.value})
	}
}

type noFields struct{}

func (noFields) String() string { return "" }

func TestFieldIsComparedUnderItsOwnNameIfJSONIgnoresItsTag(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"€", "a'b"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			field := reflect.StructField{Name: "Fee", Type: reflect.TypeFor[Amount](), Tag: reflect.StructTag(`json:"` + name + `"`)}
			request := reflect.New(reflect.StructOf([]reflect.StructField{field})).Interface()
			if _, ignoresTag := membersOf(request)["Fee"]; !ignoresTag {
				t.Skip("since Go 1.27, encoding/json takes a name from this tag instead of ignoring it")
			}
			wantComparedAs(t, `{"Fee": {"\u0000cents": 0}}`, request)
		})
	}
}

func TestSelectedFieldIsNotCorrectedIfAMethodWroteIt(t *testing.T) {
	t.Parallel()
	wantComparedAs(t, `{"Fee": {}}`, &ownObject{Amount{5}}, "Fee")
	wantComparedAs(t, `{"Sum": {"Fee": {}}}`, ViaPointer{&HasSum{}}, "Sum")
	wantComparedAs(t, `{"a.b": 1}`, json.RawMessage(`{"a": {"b": 1}}`), "a.b")
}

func TestOnlyAnEmptySelectionIsReportedAsOmitted(t *testing.T) {
	t.Parallel()
	if fingerprints(t, Net{5}, "Sum").AllOmitted || fingerprints(t, map[string]any{}).AllOmitted {
		t.Error("got AllOmitted, want it only if JSON omits every selected field")
	}
}

func TestRawJSONDoesNotExcuseInvalidTextInAFieldBesideIt(t *testing.T) {
	t.Parallel()
	wantRejected(t, "invalid UTF-8", struct {
		Body     string
		withBody //nolint:embeddedstructfieldcheck // the shadowed field must come last
	}{Body: "\xff"})
	wantRejected(t, "invalid UTF-8", of(struct {
		Raw            json.RawMessage
		valueMarshaler //nolint:embeddedstructfieldcheck // the raw JSON must come first
	}{valueMarshaler: valueMarshaler{`"\ufffd"`}}), "to")
}

func TestInvalidTextIsRejectedUnderAKeyWhoseNameChanges(t *testing.T) {
	t.Parallel()
	wantRejected(t, "invalid UTF-8", map[*drainingText]string{{"rent"}: "\xff"})
}

func TestUnexportedValueThatIsTooDeepToDecodeIsRejected(t *testing.T) {
	t.Parallel()
	type list []list
	var deep list
	for range 10_001 {
		deep = list{deep}
	}
	wantRejected(t, "exceeded max depth", of(besideHidden[int, list]{hidden: deep}))
}
