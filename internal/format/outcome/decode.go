package outcome

import (
	"reflect"
	"strings"

	"github.com/idem-go/idem/codec"
)

// maxOmittedFieldDepth limits how deeply [hasOmittedZeroField] looks into a value.
const maxOmittedFieldDepth = 16

// skipReportingCodec is a codec that can report whether it skipped a stored field.
type skipReportingCodec interface {
	DecodeSkipping(data []byte, v any) (skipped bool, err error)
}

// Decode decodes a stored value into the pointer v, and watches for signs of a renamed field. If a
// stored field's value was dropped while one of v's fields had no stored value, it returns the
// dropped field's name.
func Decode(c codec.Codec, stored []byte, v any) (dropped string, err error) {
	s, ok := c.(skipReportingCodec)
	parse := treeParserFor(c.Name())
	if !ok || parse == nil {
		return "", c.Decode(stored, v)
	}
	skipped, err := s.DecodeSkipping(stored, v)
	if err != nil || !skipped {
		return "", err
	}

	again, err := c.Append(nil, v)
	if err != nil {
		return "", nil //nolint:nilerr // the value was decoded, and there is nothing to compare it with
	}
	before, after := parse(stored), parse(again)
	path, found := findMissingPath(before, after)
	if !found || !hasAddedMember(before, after) && !hasOmittedZeroField(reflect.ValueOf(v), c.Name(), maxOmittedFieldDepth) {
		return "", nil
	}
	return path[strings.LastIndexByte(path, '.')+1:], nil
}

// hasAddedMember reports whether after has a member that before lacks.
func hasAddedMember(before, after valueTree) bool {
	for name, part := range after.children {
		if was, ok := before.children[name]; !ok || hasAddedMember(was, part) {
			return true
		}
	}
	return false
}

// hasOmittedZeroField reports whether v has a zero field that the codec with the given tag does not
// store. depth limits how far it looks into v.
func hasOmittedZeroField(v reflect.Value, tag string, depth int) bool {
	if depth == 0 {
		return false
	}
	switch v.Kind() {
	case reflect.Pointer:
		return hasOmittedZeroField(v.Elem(), tag, depth-1)
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			if hasOmittedZeroField(element, tag, depth-1) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if !v.Type().Field(i).IsExported() && !v.Type().Field(i).Anonymous {
				continue
			}
			_, options, _ := strings.Cut(v.Type().Field(i).Tag.Get(tag), ",")
			omitted := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
			if omitted && v.Field(i).IsZero() || hasOmittedZeroField(v.Field(i), tag, depth-1) {
				return true
			}
		}
	default:
	}
	return false
}
