package outcome

import (
	"fmt"
	"reflect"
	"regexp"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/value/shape"
)

const replaysPage = "https://github.com/idem-go/idem/blob/main/docs/how-to/protect-a-function.md"

// CheckType returns an error if c would mishandle nearly every value of type t. Checking values
// finds more, but then a program whose tests send no duplicate would find out in production.
func (f *Format) CheckType(c codec.Codec, t reflect.Type) error {
	if in, _, found := f.findField(c, t, fieldSearch{match: isOpaqueProtobufField, skip: shape.Marshals}); found {
		return fmt.Errorf("%w %v: a copy would lack every field of this opaque protobuf message; "+
			"return the message itself, and pass idem.WithCodec(protobuf.New()) from codec/protobuf", codec.ErrUnsupportedType, in)
	}
	if in, field, found := f.findField(c, t, fieldSearch{match: shape.KeepsBodyIn, skip: shape.MayRestoreBody}); found {
		return fmt.Errorf("%w %v: a copy would lack the unexported data in its field %s; if you read only its exported fields, "+
			"pass idem.WithUncheckedType[%[2]v]() to idem.New; otherwise copy what you need into a type of your own, which makes "+
			"earlier copies unreadable (see "+replaysPage+"#results-from-sdks)", codec.ErrUnsupportedType, in, field.Name)
	}
	if in, field, found := f.findField(c, t, fieldSearch{match: looksSecret, skip: shape.ReplacesFields, entersSkipped: true}); found {
		return fmt.Errorf("%w %v: its field %s looks like a secret, and would be stored despite `json:\"-\"`; to keep storing it, add "+
			"`msgpack:%[3]q` or pass idem.WithUncheckedType[%[2]v]() to idem.New; to leave it out, add `msgpack:\"-\"`, which strands "+
			"waiting jobs that have a value there (see "+replaysPage+"#secrets)", codec.ErrUnsupportedType, in, field.Name)
	}
	return nil
}

func isOpaqueProtobufField(_ reflect.Type, f reflect.StructField) bool {
	return shape.Hidden(f) && (f.Tag.Get("protobuf") != "" || f.Tag.Get("protobuf_oneof") != "")
}

var secretName = regexp.MustCompile(`(?i)passw|pwd|secret|token|hash|credential|(api|private|signing)key`)

// looksSecret matches only some names, because most text that JSON skips is an ID that a job needs.
// Leaving such a field out instead would let its name decide what a replay receives.
func looksSecret(_ reflect.Type, f reflect.StructField) bool {
	t := shape.Deref(f.Type)
	isText := t.Kind() == reflect.String || t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
	return isText && f.Tag.Get("json") == "-" && f.Tag.Get("msgpack") == "" && !shape.Marshals(t) && secretName.MatchString(f.Name)
}

// CheckError returns an error if a copy of the registered error e would lack an unexported field.
// Causes don't count, because they're never stored.
func (f *Format) CheckError(c codec.Codec, e *Error) error {
	if e.Type == nil {
		return nil
	}
	if in, field, found := f.findField(c, e.Type, fieldSearch{match: isHiddenData, skip: shape.Marshals}); found {
		return fmt.Errorf("a replay of the registered error %v would lack %v.%s; export it, or if no replay needs it, tag it "+
			"`msgpack:\"-\"` or pass idem.WithUncheckedType[%[2]v]() to idem.New", e.Type, in, field.Name)
	}
	return nil
}

func isHiddenData(_ reflect.Type, field reflect.StructField) bool {
	return shape.Hidden(field) && field.Type.Kind() != reflect.Func && !field.Type.Implements(reflect.TypeFor[error]())
}

// fieldSearch describes a field to look for among the structs that a codec stores.
type fieldSearch struct {
	match         func(in reflect.Type, f reflect.StructField) bool
	skip          func(reflect.Type) bool // the types not to look into
	entersSkipped bool                    // whether to look inside json:"-" fields, which often lead to a client
}

func isStorable(c codec.Codec, t reflect.Type) bool {
	checker, ok := c.(codec.TypeChecker)
	return !ok || checker.CheckType(t) == nil
}

// findField returns the outermost field of t that matches. It doesn't look into unchecked types.
func (f *Format) findField(c codec.Codec, t reflect.Type, s fieldSearch) (in reflect.Type, _ reflect.StructField, found bool) {
	if !isCheckedForLoss(c) {
		return nil, reflect.StructField{}, false
	}

	seen := map[reflect.Type]bool{}
	for queue := []reflect.Type{t}; len(queue) > 0; queue = queue[1:] {
		in = queue[0]
		if seen[in] || f.Unchecked[in] || s.skip(in) {
			continue
		}
		seen[in] = true

		switch in.Kind() { //nolint:exhaustive // other kinds contain no types
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			queue = append(queue, in.Elem())
		case reflect.Struct:
			for _, field := range shape.DataFields(in) {
				switch {
				case field.Tag.Get(c.Name()) == "-":
				case s.match(in, field):
					return in, field, true
				case !shape.Hidden(field) && (field.Tag.Get("json") != "-" || s.entersSkipped && isStorable(c, field.Type)):
					queue = append(queue, field.Type)
				}
			}
		}
	}
	return nil, reflect.StructField{}, false
}
