package identity_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file generates the requests behind testdata/fingerprints.txt. Changing a value, the order of
// the random choices, or even a type's name invalidates that fixture, so cover new shapes with a
// new generator and fixture.

type (
	unexported[T any] struct{ value T }
	halfExported      struct {
		Public  any
		private any
	}
	besideTime struct {
		time.Time

		Extra any
	}
	Sender    struct{ Name, Bank any }
	Recipient struct{ Name, Account any }
	parties   struct {
		Sender
		*Recipient
	}

	credit           struct{ Detail any }
	debit            struct{ Detail any }
	valueMarshaler   struct{ doc string }
	pointerMarshaler struct{ content any }
)

func (credit) String() string                            { return "credit" }
func (*debit) String() string                            { return "debit" }
func (m valueMarshaler) MarshalJSON() ([]byte, error)    { return []byte(m.doc), nil }
func (m *pointerMarshaler) MarshalJSON() ([]byte, error) { return json.Marshal(m.content) }

type requestGenerator struct{ random *rand.Rand }

// generateRequest returns the request for a seed, along with the fields to select, if any.
func generateRequest(seed uint64) (request any, fields []string) {
	const depth = 3
	g := requestGenerator{rand.New(rand.NewPCG(seed, 0))}
	if g.percent(50) {
		return g.value(depth), nil
	}

	request = choose(g, g.structure, g.structure, g.document, g.value)(depth)
	for range choose(g, 1, 2, 4) {
		fields = append(fields, g.fieldPath(request))
	}
	return request, fields
}

func choose[T any](g requestGenerator, options ...T) T { return options[g.random.IntN(len(options))] }

func (g requestGenerator) percent(chance int) bool { return g.random.IntN(100) < chance }

// fieldPath returns a path that usually leads to a part of v's JSON.
func (g requestGenerator) fieldPath(v any) string {
	members := membersOf(v)
	if len(members) == 0 || g.percent(5) {
		return g.name()
	}
	name := choose(g, slices.Sorted(maps.Keys(members))...)
	if g.percent(4) || len(membersOf(members[name])) > 0 && g.percent(50) {
		return name + "." + g.fieldPath(members[name])
	}
	return name
}

// membersOf returns nil unless v's JSON is an object.
func membersOf(v any) (members map[string]json.RawMessage) {
	doc, err := json.Marshal(v)
	if err != nil || json.Unmarshal(doc, &members) != nil {
		return nil
	}
	return members
}

func (g requestGenerator) value(depth int) any {
	if depth == 0 || g.percent(25) {
		return choose(g, g.plainLeaf, g.correctedLeaf, g.rawLeaf)()
	}
	return choose(g, g.structure, g.document, g.list, g.typedContainer, g.wrapper)(depth)
}

func (g requestGenerator) plainLeaf() any {
	return choose[any](g,
		g.text(), g.text(), []byte(g.text()), true, false,
		0, -4500, g.random.Int64(), uint64(math.MaxUint64), 19.99, float32(1e-9), 3e25, json.Number(g.number()),
		(*Net)(nil), []any(nil), map[string]any(nil), struct{}{}, netip.IPv6Loopback(),
	)
}

func (g requestGenerator) correctedLeaf() any {
	zone := time.FixedZone(g.text(), choose(g, 0, 7200, -12600))
	instant := time.Unix(g.random.Int64N(2e9), choose[int64](g, 0, 250e6, 7)).In(zone)
	n := g.random.Int64N(1000)
	return choose[any](g,
		instant, instant, &instant, date(instant), struct{ time.Time }{instant}, unexported[time.Time]{instant}, zone,
		Amount{n}, price{g.text(), n}, big.NewInt(n), *big.NewInt(n), *big.NewRat(n, 3),
		unexported[string]{g.text()}, unexported[[]int]{}, &connection{sent: n},
	)
}

func (g requestGenerator) rawLeaf() any {
	doc := choose(g,
		g.number(), `null`, `[ ]`, `"\u00e4\/\ud83c\udf81"`, `[{"to": [true]}, "],", {}]`,
		`{ "to": null, "id": {"to": `+g.number()+`, "": "}"} }`, `{"t\u006f": {"id": 1}, "to.id": 2}`,
	)
	switch {
	case g.percent(4):
		doc = choose(g, `{"id": 1, "id": 2}`, `["\udead"]`, `"\ufffd"`, `7e7777777777`, `[1,`)
	case g.percent(2):
		doc = string(nestedArrays(choose(g, 996, 997, 998, 999, 1000)))
	}
	raw := json.RawMessage(doc)
	return choose[any](g, raw, &raw, unexported[json.RawMessage]{raw}, struct{ json.RawMessage }{raw}, valueMarshaler{doc})
}

func nestedArrays(depth int) json.RawMessage {
	return json.RawMessage(strings.Repeat("[", depth) + strings.Repeat("]", depth))
}

func (g requestGenerator) number() string {
	return choose(g, "0", "-0", "-0.0", "700", "-10", "7.00", "0.070", "70E-1", "1e+500", "18446744073709551617000")
}

func (g requestGenerator) name() string {
	return choose(g, "to", "id", "ID", "to.id", "due_at", "dueAt", "größe", "<b>", "[}:", "F0")
}

func (g requestGenerator) text() string {
	if g.percent(1) {
		return "caf\xe9"
	}
	return choose(g,
		g.name(), g.name(), "", "null", `"2:to":`, `C:\`, "],{", "\x00value", "\r\n\u2029", "🎁", "\uFFFD", "\x7f",
		strings.Repeat("x", g.random.IntN(120)),
	)
}

// structure returns a value of a new struct type.
func (g requestGenerator) structure(depth int) any {
	values := make([]reflect.Value, choose(g, 1, 2, 3, 4, 10))
	fields := make([]reflect.StructField, len(values))
	for i := range values {
		values[i] = reflect.ValueOf(g.value(depth - 1))
		tag := choose(g, "", "", "", g.name(), g.name(), "-", ",omitempty", ",omitzero")
		fields[i] = reflect.StructField{Name: "F" + strconv.Itoa(i), Type: values[i].Type(), Tag: reflect.StructTag(`json:"` + tag + `"`)}
	}

	result := reflect.New(reflect.StructOf(fields))
	for i, value := range values {
		result.Elem().Field(i).Set(value)
	}
	return choose(g, result, result.Elem()).Interface()
}

func (g requestGenerator) document(depth int) any {
	members := map[string]any{}
	for range choose(g, 0, 1, 2, 3, 12) {
		name := g.text()
		members[name] = choose(g, g.value(depth-1), g.value(0), nil)
	}
	return members
}

func (g requestGenerator) list(depth int) any {
	elements := make([]any, g.random.IntN(4))
	for i := range elements {
		elements[i] = g.value(depth - 1)
	}
	return elements
}

// typedContainer returns a slice, array, or map whose elements aren't in interfaces.
func (g requestGenerator) typedContainer(depth int) any {
	element := reflect.ValueOf(g.value(depth - 1))
	if g.percent(40) {
		key := reflect.ValueOf(choose[any](g, g.text(), -3, uint16(8), netip.IPv6Loopback()))
		entries := reflect.MakeMap(reflect.MapOf(key.Type(), element.Type()))
		entries.SetMapIndex(key, element)
		return entries.Interface()
	}

	array := reflect.New(reflect.ArrayOf(2, element.Type())).Elem()
	array.Index(0).Set(element)
	array.Index(1).Set(element)
	return choose(g, array, array.Slice(0, 2)).Interface()
}

// wrapper returns a value whose JSON doesn't show all that it holds.
func (g requestGenerator) wrapper(depth int) any {
	inner := g.value(depth - 1)
	leaf := g.value(0)
	amount := Amount{g.random.Int64N(1000)}
	return choose[any](g,
		unexported[any]{inner}, halfExported{inner, leaf}, besideTime{Extra: inner},
		parties{Sender: Sender{leaf, inner}}, parties{Sender{leaf, 1}, &Recipient{inner, leaf}},
		of[fmt.Stringer](credit{inner}), []fmt.Stringer{&debit{inner}, nil, credit{leaf}},
		pointerMarshaler{amount}, &pointerMarshaler{amount},
	)
}
