// Package shape finds the data in a Go value that an encoding does not see, such as unexported
// fields. Fingerprints use it to tell requests apart, and codecs to notice what a replay would
// lack.
package shape

import (
	"context"
	"reflect"
	"runtime"
	"slices"
	"sync"
)

// Cached returns a function that remembers the result of f for each type.
func Cached[T any](f func(reflect.Type) T) func(reflect.Type) T {
	var results sync.Map
	return func(t reflect.Type) T {
		result, ok := results.Load(t)
		if !ok {
			result, _ = results.LoadOrStore(t, f(t))
		}
		return result.(T) //nolint:forcetypeassert // nothing else is stored
	}
}

// Fields returns the fields of the struct t.
func Fields(t reflect.Type) []reflect.StructField {
	fields := make([]reflect.StructField, t.NumField())
	for i := range fields {
		fields[i] = t.Field(i)
	}
	return fields
}

// Addressable returns v, or a copy of v if v has no address.
func Addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// Field returns a field of the struct v in a form whose methods can be called even if the field is
// unexported. It returns the zero Value if the field is behind a nil embedded pointer. The caller
// must not modify the field.
func Field(v reflect.Value, index []int) reflect.Value {
	field, err := Addressable(v).FieldByIndexErr(index)
	if err != nil || field.CanInterface() {
		return field
	}
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

// Deref returns the type that t points to, or t itself if it isn't a pointer.
func Deref(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// Hidden reports whether f is unexported, and is not an embedded struct, whose fields are promoted.
func Hidden(f reflect.StructField) bool {
	return !f.IsExported() && (!f.Anonymous || Deref(f.Type).Kind() != reflect.Struct)
}

// Opaque reports whether t is a struct that has content, but no exported field.
func Opaque(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.Size() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.IsExported() && (!f.Anonymous || Deref(f.Type).Kind() != reflect.Struct)
	})
}

// NoData reports whether values of type t are irrelevant to a request or result. That's true of
// locks, loggers, contexts, and the metadata that the AWS SDK adds to each response.
func NoData(t reflect.Type) bool {
	base := Deref(t)
	switch base.PkgPath() {
	case "sync":
		return base.Name() != "Map"
	case "log", "log/slog":
		return base.Name() == "Logger"
	case "context", "github.com/aws/smithy-go/middleware":
		return true
	}
	return t.Kind() == reflect.Interface && t.Implements(reflect.TypeFor[context.Context]())
}

// DataFields returns the fields of the struct t that may hold data. It omits fields whose types
// match [NoData], protobuf's bookkeeping fields, and unexported fields tagged "-".
func DataFields(t reflect.Type) []reflect.StructField { return cachedDataFields(t) }

var cachedDataFields = Cached(func(t reflect.Type) []reflect.StructField {
	isMessage := t.NumField() > 0 && t.Field(0).Type.PkgPath() == "google.golang.org/protobuf/internal/impl"
	return slices.DeleteFunc(Fields(t), func(f reflect.StructField) bool {
		switch {
		case f.Name == "_", f.Type.Size() == 0, NoData(f.Type):
			return true
		case !Hidden(f):
			return false
		case isMessage:
			return f.Tag.Get("protobuf") == "" && f.Tag.Get("protobuf_oneof") == ""
		}
		return f.Tag.Get("json") == "-" || f.Tag.Get("msgpack") == "-"
	})
})

// Contains reports whether t or a type inside it matches. It does not look at or into the types for
// which skip returns true.
func Contains(t reflect.Type, match, skip func(reflect.Type) bool) bool {
	seen := map[reflect.Type]bool{}
	for queue := []reflect.Type{t}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if seen[next] || skip(next) {
			continue
		}
		if match(next) {
			return true
		}
		seen[next] = true

		switch next.Kind() { //nolint:exhaustive // other kinds contain no types
		case reflect.Pointer, reflect.Slice, reflect.Array:
			queue = append(queue, next.Elem())
		case reflect.Map:
			queue = append(queue, next.Key(), next.Elem())
		case reflect.Struct:
			for _, f := range DataFields(next) {
				queue = append(queue, f.Type)
			}
		}
	}
	return false
}

// Promoted reports whether t is a struct that inherits the named method from an embedded field. It
// recognizes such a method by its compiler-generated wrapper.
func Promoted(t reflect.Type, method string) bool {
	if t.Kind() != reflect.Struct || !slices.ContainsFunc(Fields(t), func(f reflect.StructField) bool { return Provides(f, method) }) {
		return false
	}
	for _, t := range [...]reflect.Type{t, reflect.PointerTo(t)} {
		m, ok := methodLookups[method](t)
		if !ok {
			continue
		}
		f := runtime.FuncForPC(m.Func.Pointer())
		if f == nil {
			return false
		}
		if file, _ := f.FileLine(f.Entry()); file != "<autogenerated>" {
			return false
		}
	}
	return true
}

// Provides reports whether f is an embedded field that has the named method.
func Provides(f reflect.StructField, method string) bool {
	_, ofValue := methodLookups[method](f.Type)
	_, ofPointer := methodLookups[method](reflect.PointerTo(f.Type))
	return f.Anonymous && (ofValue || ofPointer)
}
