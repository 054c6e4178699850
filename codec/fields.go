package codec

import (
	"reflect"
	"strings"

	"github.com/idem-go/idem/internal/value/shape"
)

// storedField is a field of a struct, with the name under which it is stored.
type storedField struct {
	reflect.StructField

	stored string
}

// storedFields returns the fields of t that are stored. It includes the fields of embedded structs.
// But if a field of an embedded struct has the same name as another field, the embedded struct is
// stored as one field.
func storedFields(t reflect.Type, tag tagFunc, fs forms) []storedField {
	var found []storedField
	inner := map[int][]storedField{} // the fields of each embedded struct, by the index of the struct
	count := map[string]int{}
	for i := range t.NumField() {
		f := t.Field(i)
		name, options := tag(f)
		if !stores(f, name) {
			continue
		}
		if f.Anonymous && f.Type.Kind() == reflect.Struct && !fs.any(f.Type) && f.Type != timeType && name == "" && !options["noinline"] {
			inner[f.Index[0]] = storedFields(f.Type, tag, fs)
			for _, in := range inner[f.Index[0]] {
				count[in.stored]++
			}
			continue
		}
		count[storedName(f, name)]++
	}
	for i := range t.NumField() {
		f := t.Field(i)
		name, _ := tag(f)
		if !stores(f, name) {
			continue
		}
		embedded, ok := inner[f.Index[0]]
		for _, in := range embedded {
			ok = ok && count[in.stored] == 1
		}
		if !ok {
			found = append(found, storedField{f, storedName(f, name)})
			continue
		}
		for _, in := range embedded {
			in.Index = append(append([]int(nil), f.Index...), in.Index...)
			found = append(found, in)
		}
	}
	return found
}

// stores reports whether f is stored. name is the name in f's struct tag.
func stores(f reflect.StructField, name string) bool {
	return name != "-" && (f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct)
}

// isOptional reports whether the codec leaves out f if its type cannot be stored, instead of
// returning an error. That applies to fields with the tag json:"-" and to fields whose type holds
// no data; see [shape.NoData]. SDKs keep errors and HTTP responses in these fields.
func isOptional(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || shape.NoData(f.Type)
}

func storedName(f reflect.StructField, name string) string {
	if name == "" {
		return f.Name
	}
	return name
}

// tagFunc returns the name and the options in the tag of a field.
type tagFunc func(f reflect.StructField) (name string, options map[string]bool)

func msgpackTag(f reflect.StructField) (name string, options map[string]bool) {
	return parseTag(f.Tag.Get("msgpack"))
}

func jsonTag(f reflect.StructField) (name string, options map[string]bool) {
	_, options = parseTag(f.Tag.Get("json"))
	if f.Tag.Get("json") == "-" {
		return "-", options
	}
	tag := shape.ReadJSONTag(f)
	options[inlineOption] = tag.IsInline
	if tag.Name == "-" { // `json:"-,"` is a field named -
		return "'-'", options
	}
	return tag.Name, options
}

// inlineOption marks a field whose members encoding/json stores among its struct's. Because of the
// comma, no tag can spell it.
const inlineOption = ",embed"

func parseTag(tag string) (name string, options map[string]bool) {
	name, rest, _ := strings.Cut(tag, ",")
	options = map[string]bool{}
	for o := range strings.SplitSeq(rest, ",") {
		options[strings.TrimSpace(o)] = true
	}
	return strings.TrimSpace(name), options
}
