package outcome

import (
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/value/shape"
)

// Loss describes a part of a value that its stored copy lacks or has changed. The zero Loss means
// that the copy is faithful.
type Loss struct {
	Path        string // such as "shop.Receipt.cents"
	Unexported  bool   // the path leads through an unexported field
	Undecodable bool   // the part's type rejects its own encoding
	Panic       error  // set if it does so by panicking
	Tag         string // the struct tag with which the codec skips a field
}

// findLoss decodes payload, the encoding of *v, and compares the copy with *v. It does no work if
// the type shows that they can't differ.
func (f *Format) findLoss(t *Type, v any, payload []byte) Loss {
	if t.lossyCodec == nil {
		return Loss{}
	}
	original := reflect.ValueOf(v).Elem()
	if f.Unchecked[BaseType(original.Type())] {
		return Loss{}
	}

	path, lost := "", true // a value that cannot be decoded is lost as a whole
	undecodable := false
	panicked := Guard(func() error {
		decoded := reflect.New(original.Type())
		undecodable = t.lossyCodec.Decode(payload, decoded.Interface()) != nil
		if undecodable {
			path = t.undecodableFieldPath(original)
			return nil
		}
		path, lost = lossToReport(shape.Comparison{Tag: t.lossyCodec.Name(), Unchecked: f.Unchecked}, original, decoded.Elem())
		return nil
	})
	if !lost {
		return Loss{}
	}
	return Loss{
		Path: BaseType(original.Type()).String() + removePathCycles(path), Unexported: hasUnexportedField(path),
		Undecodable: undecodable || panicked != nil, Panic: panicked, Tag: t.lossyCodec.Name(),
	}
}

// hasUnexportedField reports whether a path such as ".Lines[].cents" names an unexported field.
func hasUnexportedField(path string) bool {
	fields := strings.Split(path, ".")[1:]
	return slices.ContainsFunc(fields, func(name string) bool {
		first, _ := utf8.DecodeRuneInString(name)
		return !unicode.IsUpper(first)
	})
}

// lossToReport returns the path of the most serious loss, since only one is logged. A loss in a
// field that JSON skips comes last, because a program that doesn't need an SDK's accessors will
// ignore that line, and would then miss a lost amount.
func lossToReport(c shape.Comparison, original, decoded reflect.Value) (path string, lost bool) {
	thorough := c
	thorough.Thorough = true
	if path, lost = thorough.Loss(original, decoded); !lost {
		return "", false
	}
	if ordinaryPath, lost := c.Loss(original, decoded); lost {
		return ordinaryPath, true
	}
	return path, true
}

// isCheckedForLoss reports whether idem compares what c decodes with the original. It doesn't for
// other codecs, because it can't tell which fields they leave out on purpose, and decoding may be
// expensive.
func isCheckedForLoss(c codec.Codec) bool { return c == codec.MessagePack() || c == codec.JSON() }

// undecodableFieldPath returns the path of the innermost field of v that can be encoded but not
// decoded, or "".
func (t *Type) undecodableFieldPath(v reflect.Value) string {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return ""
	}
	for i := range v.NumField() {
		field := v.Field(i)
		if !field.CanSet() {
			continue
		}
		encoded, err := t.lossyCodec.Append(nil, field.Addr().Interface())
		if err == nil && t.lossyCodec.Decode(encoded, reflect.New(field.Type()).Interface()) != nil {
			return "." + v.Type().Field(i).Name + t.undecodableFieldPath(field)
		}
	}
	return ""
}

// removePathCycles removes the repetitions from a field path through a recursive type, so that the
// number of different paths stays small.
func removePathCycles(path string) string {
	var names []string
	for name := range strings.SplitSeq(path, ".") {
		if i := slices.Index(names, name); i >= 0 {
			names = names[:i]
		}
		names = append(names, name)
	}
	return strings.Join(names, ".")
}
