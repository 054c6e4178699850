package jsontypes_test

import (
	"fmt"
	"go/token"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// goType describes a type that other types can be made of.
type goType struct {
	expr       string
	fieldName  string // its name as an embedded field, or empty if it can't be embedded
	leaves     int
	isOrdinary bool // it has nothing that idem may refuse in a request
	isPlain    bool // it's a struct without methods
	isKey      bool // Go accepts it as a map key, and it has no pointers
	isMasked   bool // a method hides some of its data on purpose
}

var standardTypes = []goType{
	{expr: "int", isKey: true},
	{expr: "string", isKey: true},
	{expr: "json.Number", fieldName: "Number", isKey: true},
	{expr: "time.Time", fieldName: "Time", isKey: true},
	{expr: "time.Duration", fieldName: "Duration", isKey: true},
	{expr: "uuid.UUID", fieldName: "UUID", isKey: true},
	{expr: "netip.Addr", fieldName: "Addr", isKey: true},
	{expr: "big.Int", fieldName: "Int"},
	{expr: "sql.Null[int]", fieldName: "Null"},
	{expr: "money", fieldName: "money"},
}

const sourceHeader = `package main

import (
	"database/sql"
	"encoding/json"
	"encoding/json/jsontext"
	"math/big"
	"net/netip"
	"reflect"
	"sync"
	"time"
	"uuid"
)

var _ = []any{sql.Null[int]{}, json.Number(""), jsontext.Value{}, big.Int{}, netip.Addr{}, new(sync.Mutex), time.Time{}, uuid.UUID{}}

type money struct{ cents int }
`

// maxLeaves keeps the types small, because each leaf is changed in turn.
const maxLeaves = 6

type generator struct {
	random       *rand.Rand
	declared     []goType
	wantOrdinary bool // whether the type that's being generated must be ordinary
	nextID       int
}

// generateSource returns a file that declares count types, and lists them in the variable samples.
func generateSource(seed uint64, count int) string {
	g := &generator{random: rand.New(rand.NewPCG(seed, 0))}
	var declarations, samples strings.Builder
	for range count {
		g.wantOrdinary = g.percent(25)
		t, source := g.namedType()
		g.declared = append(g.declared, t)
		declarations.WriteString(source)
		fmt.Fprintf(&samples, "{reflect.TypeFor[%s](), %t, %t, %q},\n", t.expr, t.isOrdinary, t.isMasked, source)
	}
	return sourceHeader + declarations.String() + "var samples = []sample{\n" + samples.String() + "}\n"
}

func choose[T any](g *generator, options ...T) T { return options[g.random.IntN(len(options))] }

func (g *generator) percent(chance int) bool { return g.random.IntN(100) < chance }

// newName returns a name that no other type or field has.
func (g *generator) newName(prefix string) string {
	g.nextID++
	return prefix + strconv.Itoa(g.nextID)
}

func (g *generator) namedType() (t goType, source string) {
	switch g.random.IntN(10) {
	case 0:
		t = goType{expr: choose(g, "int", "string"), leaves: 1, isKey: true}
	case 1:
		t = g.container()
	default:
		t = g.structure()
	}

	name := g.newName(choose(g, "T", "T", "T", "t"))
	source = fmt.Sprintf("type %s %s\n", name, t.expr)
	t.expr = name
	t.fieldName = name
	t.isOrdinary = g.wantOrdinary
	if g.percent(45) {
		t.isPlain = false
		masks := !g.wantOrdinary && g.percent(15)
		t.isMasked = t.isMasked || masks
		source += g.methods(name, masks)
	}
	return t, source
}

// pick returns a small standard or declared type that satisfies the condition.
func (g *generator) pick(condition func(goType) bool) goType {
	for {
		t := choose(g, standardTypes...)
		t.leaves = 1
		t.isOrdinary = true
		if len(g.declared) > 0 && g.percent(55) {
			t = choose(g, g.declared...)
		}
		if t.leaves <= maxLeaves/2 && (t.isOrdinary || !g.wantOrdinary) && condition(t) {
			return t
		}
	}
}

func anyType(goType) bool { return true }

func (g *generator) container() goType {
	element := g.pick(anyType)
	t := goType{expr: choose(g, "[]", "[1]", "[]*", "map[string]") + element.expr, leaves: element.leaves, isMasked: element.isMasked}
	if g.percent(50) {
		key := g.pick(func(key goType) bool { return key.isKey && (!g.wantOrdinary || !slices.Contains(g.declared, key)) })
		t.expr = "map[" + key.expr + "]" + element.expr
		t.leaves += key.leaves
		t.isMasked = t.isMasked || key.isMasked
	}
	return t
}

func (g *generator) structure() goType {
	t := goType{isPlain: true, isKey: true}
	var lines, names []string
	for range choose(g, 1, 2, 2, 2, 3) {
		line, name, field := g.field()
		if slices.Contains(names, name) || t.leaves+field.leaves > maxLeaves {
			continue
		}
		lines = append(lines, line)
		names = append(names, name)
		t.leaves += field.leaves
		t.isKey = t.isKey && field.isKey
		t.isMasked = t.isMasked || field.isMasked
	}
	if g.percent(8) {
		lines = append(lines, "mu sync.Mutex")
		t.isKey = false
	}
	t.expr = "struct { " + strings.Join(lines, "; ") + " }"
	return t
}

func (g *generator) field() (line, name string, t goType) {
	if g.wantOrdinary && g.percent(15) && slices.ContainsFunc(g.declared, isBaseStruct) {
		t = g.pick(isBaseStruct)
		return t.expr, t.fieldName, t
	}
	if !g.wantOrdinary && g.percent(35) {
		t = g.pick(func(t goType) bool { return t.fieldName != "" })
		t = g.maybePointer(t)
		return t.expr + " `" + choose(g, "", "", "", g.tag()) + "`", t.fieldName, t
	}

	name = g.newName("F")
	if !g.wantOrdinary && g.percent(15) {
		name = g.newName("f")
	}
	tag := g.tag()
	switch {
	case g.percent(25):
		t = g.container()
	case g.percent(10) && len(g.declared) > 0:
		t = g.pick(anyType)
		if index := slices.Index(g.declared, t); index >= 0 && token.IsExported(name) {
			t.expr = "any"
			t.isKey = false
			tag += fmt.Sprintf(` holds:"%d"`, index)
		}
	default:
		t = g.maybePointer(g.pick(anyType))
	}
	return name + " " + t.expr + " `" + tag + "`", name, t
}

func isBaseStruct(t goType) bool { return t.isOrdinary && t.isPlain && t.leaves <= maxLeaves/2 }

func (g *generator) maybePointer(t goType) goType {
	if g.percent(20) {
		t.expr = "*" + t.expr
		t.isKey = false
	}
	return t
}

func (g *generator) tag() string {
	name := choose(g, "", "", g.newName("name_"), g.newName("größe"), g.newName("राशि"), g.newName("amount_€"))
	option := choose(g, "", "", "", ",omitempty", ",omitzero", ",string")
	if !g.wantOrdinary && g.percent(45) {
		name = choose(g, "", "", "", name, "shared", "shared€", g.newName("it's"), g.newName("a b"), "'"+g.newName("quoted")+"'")
		option = choose(g, option, ",embed", ",embed", ",embed", ",embed ", ",embed,omitzero", ",omitzero", ",omitempty ", ",inline", ",case:ignore")
		if g.percent(5) {
			option = ",format:nano"
		}
	}
	return "json:" + strconv.Quote(name+option)
}

// methodSources has a format for each method, whose arguments are the receiver's type and the function
// that lists what it writes.
var methodSources = map[string]string{
	"MarshalJSON":       "func (v %s) MarshalJSON() ([]byte, error) { return writeJSON(%s(v)) }\n",
	"MarshalJSONTo":     "func (v %s) MarshalJSONTo(e *jsontext.Encoder) error { return writeJSONTo(e, %s(v)) }\n",
	"MarshalText":       "func (v %s) MarshalText() ([]byte, error) { return appendText(nil, %s(v)) }\n",
	"AppendText":        "func (v %s) AppendText(b []byte) ([]byte, error) { return appendText(b, %s(v)) }\n",
	"IsZero":            "func (v %s) IsZero() bool { return areZero(%s(v)) }\n",
	"UnmarshalJSON":     "func (v %[1]s) UnmarshalJSON(b []byte) error { return readJSON(v, b) }\n",
	"UnmarshalJSONFrom": "func (v %[1]s) UnmarshalJSONFrom(d *jsontext.Decoder) error { return readJSONFrom(v, d) }\n",
	"UnmarshalText":     "func (v %[1]s) UnmarshalText(b []byte) error { return readText(v, b) }\n",
}

func (g *generator) methods(typeName string, masks bool) string {
	names := choose(g,
		[]string{"MarshalJSON", "UnmarshalJSON"}, []string{"MarshalJSONTo", "UnmarshalJSONFrom"},
		[]string{"MarshalText", "UnmarshalText"}, []string{"AppendText", "MarshalText", "UnmarshalText"})
	if !g.wantOrdinary && g.percent(60) {
		names = slices.DeleteFunc([]string{
			"MarshalJSON", "MarshalJSONTo", "MarshalText", "AppendText", "IsZero", "UnmarshalJSON", "UnmarshalJSONFrom", "UnmarshalText",
		}, func(string) bool { return g.percent(72) })
	}
	leaves := "leavesOf"
	if masks {
		leaves = "maskedLeavesOf"
	}

	var source strings.Builder
	for _, name := range names {
		receiver := typeName
		if strings.HasPrefix(name, "Unmarshal") || !g.wantOrdinary && g.percent(25) {
			receiver = "*" + typeName
		}
		fmt.Fprintf(&source, methodSources[name], receiver, leaves)
	}
	return source.String()
}
