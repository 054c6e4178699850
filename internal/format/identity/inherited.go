package identity

import (
	"reflect"

	"github.com/idem-go/idem/internal/value/shape"
)

// inheritedMarshalerNotices returns a notice for each struct inside a type whose fields
// encoding/json leaves out since Go 1.27. Adding those fields instead would change stored
// fingerprints.
var inheritedMarshalerNotices = shape.Cached(func(t reflect.Type) (notices []string) {
	seen := map[reflect.Type]bool{}
	for queue := []reflect.Type{t}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if seen[next] {
			continue
		}
		seen[next] = true

		switch method := marshalMethod(next, true); {
		case method != "" && shape.Promoted(next, method): // correctPromotedMarshaler adds the other fields
			queue = append(queue, partTypes(next)...)
		case shape.InheritsNewMarshaler(next):
			notices = append(notices, "the fingerprint may ignore fields of "+next.String()+" because it inherits MarshalJSONTo or "+
				"AppendText; give its embedded fields names, as in `Number json.Number`"+changesFingerprintsText)
		case method == "":
			queue = append(queue, partTypes(next)...)
		}
	}
	return notices
})

// partTypes returns the types of t's elements or fields, except for fields tagged `json:"-"`.
func partTypes(t reflect.Type) (parts []reflect.Type) {
	switch t.Kind() { //nolint:exhaustive // other kinds contain no types
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		parts = append(parts, t.Elem())
	case reflect.Struct:
		for _, f := range shape.DataFields(t) {
			if f.Tag.Get("json") != "-" {
				parts = append(parts, f.Type)
			}
		}
	}
	return parts
}

// reportInheritedMarshalers must be called for the request or each selected field, and for each
// value in an interface.
func (c *jsonCorrector) reportInheritedMarshalers(v reflect.Value) {
	if v.IsValid() {
		for _, notice := range inheritedMarshalerNotices(v.Type()) {
			c.addNotice(notice)
		}
	}
}
